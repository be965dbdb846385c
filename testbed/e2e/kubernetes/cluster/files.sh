# What a new cluster starts with: credentials, one image, and a few objects.

# certificate NAME SUBJECT [OPTION...]
certificate() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 30 \
    -keyout "$DIR/$1.key" -out "$DIR/$1.crt" -subj "$2" "${@:3}"
}

# Kubernetes' own programs share the admin's kubeconfig. Pods have only the rights of their service accounts.
write_credentials() {
  local signed=(-CA "$DIR/ca.crt" -CAkey "$DIR/ca.key" -addext basicConstraints=CA:FALSE)
  certificate ca /CN=kubernetes
  certificate admin /O=system:masters/CN=admin "${signed[@]}"
  certificate api /CN=api "${signed[@]}" -addext subjectAltName=IP:10.200.0.254,IP:10.96.0.1,DNS:kubernetes.default.svc
  install -m 600 /dev/stdin "$DIR/kubeconfig" <<EOF
apiVersion: v1
kind: Config
current-context: test
contexts: [{ name: test, context: { cluster: test, user: admin } }]
clusters:
  - name: test
    cluster:
      server: https://10.200.0.254:6443
      certificate-authority-data: $(base64 -w0 "$DIR/ca.crt")
users:
  - name: admin
    user:
      client-certificate-data: $(base64 -w0 "$DIR/admin.crt")
      client-key-data: $(base64 -w0 "$DIR/admin.key")
EOF
}

# The image of sandboxes and of test pods.
write_busybox_image() (
  mkdir -p "$DIR/busybox/bin"
  cd "$DIR/busybox" || exit
  cp "$(command -v busybox)" bin/
  for applet in sh sleep ip ping; do ln -s busybox "bin/$applet"; done
  tar --mode=755 -cf layer.tar bin
  pack_image busybox:local '{"Cmd": ["/bin/sleep", "1000000"], "Env": ["PATH=/bin"]}' layer.tar >../busybox.tar
)

# Each volume is used once, so a new claim always gets an empty one. Unlike hostPath, `local` honours fsGroup.
print_objects() {
  local volume node
  cat <<EOF
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: { name: blue }
handler: blue
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: local, annotations: { storageclass.kubernetes.io/is-default-class: "true" } }
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
EOF
  for node in $(numbers | sed 's/^/node-/'); do
    for volume in "$DIR/$node"/var/volumes/*; do
      cat <<EOF
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: $node-${volume##*/} }
spec:
  storageClassName: local
  capacity: { storage: 100Gi }
  accessModes: [ReadWriteOnce]
  local: { path: /var/volumes/${volume##*/} }
  nodeAffinity:
    required:
      nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: In, values: [$node] }] }]
EOF
    done
  done
}
