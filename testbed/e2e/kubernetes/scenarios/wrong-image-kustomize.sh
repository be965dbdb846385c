# A wrong image at the first install is mended by applying again.
. "$ROOT/testbed/e2e/kubernetes/steps.sh"

base='resources: [../quorate/deploy/kustomize/base]
components: [../quorate/deploy/kustomize/enrolment]'

step "kubectl apply with a wrong registry"
cat >kustomization.yaml <<EOF
$base
images:
  - { name: quorate-server, newName: registry.invalid/quorate-server }
  - { name: quorate-agent, newName: registry.invalid/quorate-agent }
EOF
manual kustomize.md 'certs init'
kubectl apply --server-side -f ../quorate/deploy/kustomize/namespace.yaml -f quorate-certs/secrets.yaml
kubectl apply -k .
for pod in pod/quorate-{0,1,2}; do within 60 says ImagePull field "$pod" ..waiting.reason; done

step "the manual's commands with the right one"
echo "$base" >kustomization.yaml
manual kustomize.md 'apply -k'
manual kustomize.md 'cluster init'
manual kustomize.md 'kubernetes register'
wait_for_rollout
within 60 nodes_use enrolled
has_no_shared_certificate
start_pod first 1
check_addresses first
