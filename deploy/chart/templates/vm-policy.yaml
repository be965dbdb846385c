{{- $api := "" }}
{{- range list "v1beta1" "v1" }}
{{- if $.Capabilities.APIVersions.Has (printf "admissionregistration.k8s.io/%s/MutatingAdmissionPolicy" .) }}
{{- $api = printf "admissionregistration.k8s.io/%s" . }}
{{- end }}
{{- end }}
{{- if and $api (not .Values.agent.uninstall) }}
# KubeVirt writes the network annotation of a launcher pod itself, and the plugin sees little else of the pod. So this adds
# the VM's whole name, whether it starts, and the addresses that its owner has chosen. Other plugins ignore these keys.
# KubeVirt removes them again once the pod runs, which does no harm: only the ADD needs them.
apiVersion: {{ $api }}
kind: MutatingAdmissionPolicy
metadata:
  name: quorate-vms
  labels:
    {{- include "quorate.labels" "policy" | nindent 4 }}
spec:
  # It cannot know whose network a pod has, so it must refuse none.
  failurePolicy: Ignore
  reinvocationPolicy: Never
  matchConstraints:
    objectSelector: { matchLabels: { kubevirt.io: virt-launcher } }
    resourceRules:
      - { apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods] }
  matchConditions:
    - name: has-networks
      expression: >-
        has(object.metadata.annotations) && 'kubevirt.io/domain' in object.metadata.annotations
        && 'k8s.v1.cni.cncf.io/networks' in object.metadata.annotations
  variables:
    - name: chosen
      expression: object.metadata.annotations[?'network.kubevirt.io/addresses'].orValue('')
    # Each network gets a copy, and Kubernetes limits the size of all annotations. The plugin refuses the stand-in.
    - name: addresses
      expression: "size(variables.chosen) <= 2048 ? variables.chosen : 'more than 2048 characters'"
    - name: start
      expression: >-
        'kubevirt.io/migrationJobUID' in object.metadata.labels
        ? '' : ',"vmStart":true,"vmAddresses":' + strings.quote(variables.addresses)
    - name: arguments
      expression: >-
        '"cni-args":{"identity":' + strings.quote(object.metadata.annotations['kubevirt.io/domain']) + variables.start + '},'
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          [JSONPatch{op: 'replace', path: '/metadata/annotations/k8s.v1.cni.cncf.io~1networks',
          value: object.metadata.annotations['k8s.v1.cni.cncf.io/networks']
          .replace('"interface":"', variables.arguments + '"interface":"')}]
---
apiVersion: {{ $api }}
kind: MutatingAdmissionPolicyBinding
metadata:
  name: quorate-vms
  labels:
    {{- include "quorate.labels" "policy" | nindent 4 }}
spec:
  policyName: quorate-vms
{{- end }}
