# What happens when the advice of a message is followed: see mod.rs. A test of quoratectl checks that each command that a
# message advises is in this file.
cases:
  pods:
    - given: |
        quoratectl pool create p --cidr 10.1.0.0/24
        quoratectl pool drain p
      trouble: add web
      follow: [[quoratectl pool enable, p]]
    - given: |
        quoratectl pool create p --cidr 10.1.0.0/30
        add one; add two
      trouble: add web
      follow: [[quoratectl pool update p --cidr, ""]]
    - given: |
        quoratectl pool create p --space lab --cidr 10.1.0.0/24 --first 10.1.0.8 --last 10.1.0.9 --exclude 10.1.0.9
        cni ADD one '"space": "lab", "pools": ["p"]'
      trouble: |
        cni ADD web '"space": "lab", "pools": ["p"]'
      follow: [[quoratectl pool update p, ""]]
    - given: |
        quoratectl pool create p --cidr 10.1.0.0/29
        quoratectl reservation create 10.1.0.1-10.1.0.6
      trouble: add web
      follow: [[quoratectl reservation delete, ""]]
    - given: quoratectl pool create p --cidr 10.1.0.0/24 --gateway 10.1.0.1
      trouble: add router 10.1.0.1
      follow: [[quoratectl pool update --allocate-gateway, p]]
    - given: |
        quoratectl pool create p --cidr 10.1.0.0/24 --node-labels rack=r1
      trouble: add web
      follow: [[quoratectl node label, local/a rack=r1]]
    - given: |
        quoratectl pool create p --cidr 10.1.0.0/24
        add one
        quoratectl node retire local/a --yes --force
      trouble: add web
      follow: [[quoratectl node accept, local/a --machine-id machine-of-a --yes]]
    - given: |
        quoratectl pool create p --cidr 10.1.0.0/30 --cool-down 0s
        add one; add two
        rm -r a/state
        sed -i s/machine-of-a/successor/ a/node.json
      trouble: add web
      follow: [[quoratectl node retire, --yes]]
    - given: |
        echo '{version: 1, pools: [{name: p, cidr: 10.1.0.0/24, perNode: {prefix: 28, assign: false}}]}' | quoratectl apply -f -
        echo '{version: 1, pools: [{cidr: 10.1.0.0/28, group: p, nodes: [local/a]}]}' >subnet.yaml
      trouble: add web
      follow: [[quoratectl apply, -f subnet.yaml]]

  pools:
    - trouble: quoratectl pool show p
      follow: [[quoratectl pool create, p --cidr 10.1.0.0/24]]
    - given: quoratectl pool create p --cidr 10.1.0.0/24
      trouble: quoratectl pool create p --cidr 10.1.0.0/24 --gateway 10.1.0.1
      follow: [[quoratectl pool update, p --gateway 10.1.0.1]]
    - given: quoratectl pool create p --cidr 10.1.0.0/24
      trouble: quoratectl pool create p --cidr 10.1.0.0/23
      follow: [[quoratectl pool update --cidr, 10.1.0.0/23 p]]
    - given: quoratectl pool create p --cidr 10.1.0.0/24
      trouble: quoratectl pool update p --cidr 10.2.0.0/24
      follow: [[quoratectl pool move, p --cidr 10.2.0.0/24]]
    - given: quoratectl pool create p --cidr 10.1.0.0/24
      trouble: quoratectl pool drain p
      follow: [[quoratectl pool delete, ""]]
      then: "! quoratectl pool show p"
    - given: |
        quoratectl pool create p --cidr 10.1.0.0/24
        add web
        echo '{version: 1, pools: [{name: p, cidr: 10.2.0.0/24, movedFrom: 10.1.0.0/24}]}' >pools.yaml
      trouble: quoratectl apply -f pools.yaml
      follow: [[quoratectl pool move, ">listed"]]
      then: grep shop/web listed
    - given: |
        quoratectl pool create p --cidr 10.1.0.0/24
        echo 10.1.0.9 >sheet.csv
      trouble: quoratectl apply --prune -f sheet.csv
      follow: [[quoratectl pool list, ">pools.yaml"]]
      then: quoratectl apply --prune -f sheet.csv -f pools.yaml && quoratectl pool show p
    - given: |
        cni ADD web '"range": "10.1.0.0/24"'
      trouble: quoratectl pool move 10.1.0.0/24 --cidr 10.2.0.0/24
      follow: [[quoratectl pool drain, 10.1.0.0/24]]
      then: quoratectl pool show 10.1.0.0/24 -o json | jq -e .disabled

  files:
    - trouble: quoratectl certs issue --role viewer --name tool
      follow: [[quoratectl certs init, ""]]
    - given: quoratectl certs init
      trouble: quoratectl certs init
      follow: [[quoratectl certs issue, --role viewer --name tool]]
      then: quoratectl certs show quorate-certs/viewer-tool.crt
    - given: quoratectl certs revoke node/local/a
      trouble: quoratectl node invite local/a
      follow: [[quoratectl certs revoke --undo, ""]]
    - given: mkdir kept
      trouble: quoratectl backup fetch kept newest
      follow: [[quoratectl backup rotate, kept]]
    - given: mkdir kept; quoratectl backup rotate kept
      trouble: quoratectl backup verify s3://bucket/kept
      follow: [[quoratectl backup fetch, kept newest]]
      then: quoratectl backup verify newest

  replicas:
    - replicas: 3
      given: quoratectl member remove quorate-2
      lose: [2]
      trouble: quoratectl member transfer-leader quorate-2
      follow: [[quoratectl member add, ""]]
    - replicas: 3
      given: quoratectl member remove quorate-2
      lose: [2]
      trouble: |
        quoratectl member add quorate-2 --learner || true
        quoratectl member transfer-leader quorate-2
      follow: [[quoratectl member promote, ""]]
      then: quoratectl member transfer-leader quorate-2
    - given: |
        quoratectl pool create p --cidr 10.1.0.0/24
        mkdir kept; quoratectl backup rotate kept
        echo local/a >nodes
      lose: [0]
      trouble: quoratectl cluster status
      follow: [[quoratectl recover, --yes --nodes nodes --backups kept --wait 1s --agents-call-within 1s --skip-silent]]
      then: quoratectl pool show p
    - lose: [0]
      trouble: quoratectl cluster status
      follow: [[quoratectl cluster init, --fresh]]
      then: quoratectl pool create p --cidr 10.1.0.0/24 && add web
    - given: |
        echo local/a >FILE
      lose: [0]
      trouble: |
        quoratectl cluster init || true
        quoratectl recovery status
      follow:
        - [quoratectl recovery skip-node, local/a --yes]
        - [quoratectl recovery finish, --yes --without-backup]
      then: |
        ! quoratectl recovery status | grep "is recovering"

# These need agents, Kubernetes or an older release. Each has a file and the test or step in it that runs the command.
followedBy:
  helm uninstall: testbed/e2e/kubernetes/scenarios/advice.sh an uninstall that cannot ask the replicas
  helm upgrade: testbed/e2e/kubernetes/scenarios/advice.sh a missing CRD comes back with helm upgrade
  kubectl create: testbed/e2e/kubernetes/scenarios/advice.sh an upgrade without the authority is refused until it is back
  kubectl delete: testbed/tests/system/controller/names/faults.rs the_advice_for_a_loss_that_no_node_notices_lets_names_change_again
  kubectl scale: testbed/e2e/kubernetes/scenarios/advice.sh replicas that are scaled to zero
  quorate-agent reconcile: shim/agent/tests/agent/reconcile/passes/sandboxes.rs reconcile_gone_fails_if_no_runtime_answers
  quorate-agent run: testbed/tests/system/security/agents.rs a_node_that_loses_its_key_enrols_again_at_once
  quoratectl address release: testbed/tests/system/replication/mistakes.rs a_machine_with_running_pods_loses_its_addresses_only_by_force_and_until_its_next_report
  quoratectl certs confirm: testbed/tests/system/security/revocation.rs after_a_restore_other_people_and_tools_wait_until_the_admin_confirms_them
  quoratectl certs node-authority: ctl/tests/quoratectl/certs.rs with_enrolment_there_is_an_authority_for_nodes_and_no_shared_key
  quoratectl certs renew: testbed/tests/system/security/certificates.rs the_advice_of_doctor_ends_an_outage_by_expired_certificates
  quoratectl certs secrets: testbed/tests/system/kubernetes/connect.rs missing_rights_are_named_and_a_certificate_replaces_the_secret
  quoratectl cluster upgrade: testbed/tests/system/compatibility/enrolled.rs enrolled_nodes_work_through_an_upgrade_and_a_rollback
  quoratectl export-whereabouts: testbed/tests/system/day_to_day/takeover/mod.rs a_change_of_the_type_alone_is_not_a_move
  quoratectl import: testbed/tests/system/day_to_day/takeover/mod.rs a_change_of_the_type_alone_is_not_a_move
  quoratectl kubernetes forget: testbed/tests/system/kubernetes/enrolment.rs a_cluster_without_replicas_joins_under_a_free_name_and_leaves_when_it_is_empty
  quoratectl kubernetes register: testbed/tests/system/kubernetes/enrolment.rs the_jobs_keep_the_keys_current_and_do_not_refuse_a_certificate_in_use
  quoratectl member remove: testbed/tests/system/kubernetes/hooks.rs an_upgrade_needs_every_member
  quoratectl node invite: testbed/tests/system/security/agents.rs doctor_asks_for_a_new_token_after_a_revocation_is_undone
  quoratectl pool disable: testbed/tests/system/controller/status.rs a_move
  quoratectl takeover: testbed/tests/system/day_to_day/takeover/returned.rs a_way_back_that_is_found_done_is_marked_and_can_be_abandoned

# These change nothing, and only show more.
onlyShow:
  - helm template
  - kubectl describe
  - kubectl get
  - kubectl version
  - quorate validate
  - quorate-agent status
  # Both with --help.
  - quorate-server recover
  - quorate-server restore
  - quoratectl address list
  - quoratectl address show
  - quoratectl audit
  - quoratectl audit-host-local
  - quoratectl audit-whereabouts
  - quoratectl backup list
  - quoratectl certs revoked
  - quoratectl certs show
  - quoratectl cluster status
  - quoratectl cluster version
  - quoratectl console
  - quoratectl doctor
  - quoratectl explain
  - quoratectl kubernetes list
  - quoratectl leaks
  - quoratectl member list
  - quoratectl node list
  - quoratectl node show
  - quoratectl pool map
  - quoratectl pool show
  - quoratectl recovery status
  - quoratectl reservation list
  - quoratectl version
