# The CronJob's backups on a claim and in S3, and the manual's restore from one of them.
. "$ROOT/testbed/e2e/kubernetes/steps.sh"

back_up() { run_job "$1" quorate-backup; }

summary() { quoratectl --timeout 30s --output json doctor | jq -r '.checks[] | select(.check == "backups") | .summary' || true; }

step "the manual's backups on a claim"
chart install --set controller.enabled=false --set server.stopWaitSeconds=5
start_pod old 1
prints 'nothing keeps the settings' summary
manual_file backups.md claim.yaml
manual backups.md backup.claimName
wait_for_rollout
manual backups.md 'create job'
says 'the newest is' summary

step "the manual fetches a backup from the claim"
manual_file backups.md reader.yaml
manual backups.md reader.yaml
quoratectl backup verify quorate.backup
rm quorate.backup

step "the job's certificate can do nothing else, and the audit has the attempt"
for file in ca.crt tls.crt tls.key; do field secret/quorate-backup-tls ".data.${file/./\\.}" | base64 -d >"backup-$file"; done
refuses 'may not call' quoratectl --timeout 30s --tls-ca backup-ca.crt --tls-cert backup-tls.crt --tls-key backup-tls.key \
  --endpoints "quorate-0=$(field pod/quorate-0 .status.podIP):7600" pool list
within 30 says PERMISSION_DENIED quoratectl --timeout 30s audit

step "backups in S3, with TLS from a private authority: the last two stay"
export AWS_ACCESS_KEY_ID=quorate AWS_SECRET_ACCESS_KEY=only-for-this-test AWS_ENDPOINT_URL=https://10.200.0.254:9000
export SSL_CERT_FILE=$PWD/ca.crt
mkdir -p s3/data/backups s3/certs
cp api.crt s3/certs/public.crt
cp api.key s3/certs/private.key
MINIO_ROOT_USER=$AWS_ACCESS_KEY_ID MINIO_ROOT_PASSWORD=$AWS_SECRET_ACCESS_KEY MINIO_UPDATE=off MINIO_BROWSER=off \
  minio server --address 10.200.0.254:9000 --certs-dir s3/certs s3/data &>logs/minio.log 3>&- &
minio=$!
trap 'kill "$minio"' EXIT
within 60 quoratectl backup list s3://backups/quorate
env | grep ^AWS_ >s3.env
k create configmap s3-ca --from-file ca.crt
chart upgrade --reuse-values --set backup.claimName=,backup.keep=2,backup.s3.caConfigMap=s3-ca
manual backups.md backup.s3.url
for job in one two three; do back_up "$job"; done
prints 2 ask '.backups | length' backup list s3://backups/quorate

lose_volumes() {
  k delete pvc data-quorate-{0,1,2} --wait=false
  lose_pods 0 1 2
  within 90 k wait --for condition=Ready --timeout 0 pod/quorate-{0,1,2}
}

step "all volumes are lost while a pod runs that the backup lacks, and one command restores from S3"
start_pod late 2
lose_volumes
says 'come from s3://backups/quorate/' quoratectl recover --backups s3://backups/quorate --yes
check_addresses old late

step "the same by hand"
lose_volumes
manual backups.md 'backup fetch s3:'
manual rescue-pod.md --replicas=0
manual_file rescue-pod.md rescue.yaml
for commands in rescue.yaml 'quorate-server restore' --replicas=3; do manual rescue-pod.md "$commands"; done
within 120 manual recovery-by-hand.md 'member add'
wait_for_replicas
within 180 manual recovery-by-hand.md 'kubectl get nodes'
start_pod new 3
check_addresses old late new

step "the restored cluster deletes no backup of the lost one"
says unconfirmed quoratectl certs revoked
quoratectl certs confirm
back_up four
prints 3 ask '.backups | length' backup list s3://backups/quorate
