# Quorate for a Kubernetes cluster: three replicas on three nodes, and an agent on every node.
#
#   kubectl apply -f deploy/kustomize/namespace.yaml
#   kubectl apply -k deploy/kustomize/base
#
# These two commands are not enough: follow the steps in docs/operate/kustomize.md, which also create the certificates.
#
# To use another namespace: set it in your overlay, create it with the labels of namespace.yaml, and pass it to
# `quoratectl certs init --namespace`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: quorate
resources:
  - priority.yaml
  - accounts.yaml
  - services.yaml
  - server.yaml
  - disruption.yaml
  - agent.yaml
