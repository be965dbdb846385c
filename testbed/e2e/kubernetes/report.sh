# Prints the state of the cluster after a failed scenario.

show() {
  echo "--- $*"
  "$@" 2>&1 | tail -n 30 | cut -c 1-500
}

show kubectl get pods,jobs,pvc --all-namespaces -o wide
show kubectl events --all-namespaces --types Warning
for pod in $(kubectl -n quorate get pods -o name); do show kubectl -n quorate logs --tail 8 "$pod"; done
show quoratectl cluster status
show cat logs/scenario.log
