# A wrong image at the first install is mended by running Helm again.
. "$ROOT/testbed/e2e/kubernetes/steps.sh"

step "helm install with a wrong registry"
refuses pre-install chart install --set image.registry=registry.invalid --timeout 15s
within 60 says ImagePull field pods ..waiting.reason

step "helm upgrade --install with the right one"
manual install.md 'upgrade --install'
start_pod first 1
check_addresses first
