#!/bin/sh
# Removes Flagship from the cluster of the current context. It stops if a MultiCluster exists: you must decide what
# happens to its payload while the daemon is still running. See docs/install.md.
set -eu
kubectl=${KUBECTL:-kubectl}
deploy=$(dirname "$0")
crd=multiclusters.kube-vip.io
system=kube-vip-multi-cluster-system
account=kube-vip-multi-cluster-controller-manager
payloads=kube-vip-multi-cluster-payloads
fencing=kube-vip-multi-cluster-fencing
follow=kube-vip-multi-cluster-follow

# Each query is assigned to a variable, so that `set -e` stops the script if it fails.

# `NAMESPACE NAME` of each MultiCluster, followed by `guarded` if it has status.guard.
members() {
  found=$($kubectl get crd "$crd" --ignore-not-found --output name)
  [ -z "$found" ] || $kubectl get "$crd" --all-namespaces --output \
    go-template='{{range .items}}{{.metadata.namespace}} {{.metadata.name}}{{with .status}}{{if .guard}} guarded{{end}}{{end}}{{"\n"}}{{end}}'
}

# Prints the template $2 for each binding of kind $1 that has the daemon's ServiceAccount as a subject.
bindings() {
  subject="(eq .kind \"ServiceAccount\") (eq .name \"$account\") (eq .namespace \"$system\")"
  $kubectl get "$1" --all-namespaces --output \
    go-template="{{range \$it := .items}}{{range .subjects}}{{if and $subject}}{{with \$it.metadata}}$2{{\"\\n\"}}{{end}}{{end}}{{end}}{{end}}"
}

members=$(members)
if [ -n "$members" ]; then
  {
    echo 'Nothing was removed: this cluster has MultiClusters. Delete them while the daemon is still'
    echo 'running, and choose what happens to each payload:'
    echo "$members" | while read -r namespace name guarded; do
      echo
      echo "  $namespace/$name"
      echo '  - move it to another member, or delete it if this is the last member:'
      echo "      $kubectl delete multicluster --namespace $namespace $name"
      echo '  - keep it running here (only for the last member of the fleet):'
      if [ -n "$guarded" ]; then
        echo '      # Guarded pods stop without the daemon. First set spec.election.guard to false,'
        echo '      # and wait until status.guard is gone.'
      fi
      echo "      $kubectl patch multicluster --namespace $namespace $name --type merge \\"
      echo "        --patch '{\"spec\":{\"apply\":{\"deletionPolicy\":\"Orphan\"}}}'"
      echo "      $kubectl delete multicluster --namespace $namespace $name"
    done
    echo
    echo 'Then run this again.'
  } >&2
  exit 1
fi
in_namespaces=$(bindings rolebindings.rbac.authorization.k8s.io '{{.namespace}} {{.name}}')
everywhere=$(bindings clusterrolebindings.rbac.authorization.k8s.io '{{.name}}')
claims=$($kubectl get persistentvolumeclaims --namespace "$system" --output name)
admission=$($kubectl get --raw /apis/admissionregistration.k8s.io/v1)

$kubectl delete --ignore-not-found -f "$deploy/manager.yaml" -f "$deploy/guard.yaml"
$kubectl delete secret --ignore-not-found --namespace "$system" flagship-guard-key
# RoleBindings in payload namespaces may have been created by hand. If left behind, they grant `edit` to anyone who
# recreates the ServiceAccount.
others=$(
  echo "$in_namespaces" | while read -r namespace name; do
    case "$namespace/$name" in
    / | "$system/$account") ;;
    */"$follow") $kubectl delete rolebinding,role --ignore-not-found --namespace "$namespace" "$name" >&2 ;;
    */"$payloads") $kubectl delete rolebinding --ignore-not-found --namespace "$namespace" "$name" >&2 ;;
    *) echo "  $kubectl delete rolebinding --namespace $namespace $name" ;;
    esac
  done
  echo "$everywhere" | while read -r name; do
    case "$name" in
    '' | "$account" | "$fencing") ;;
    *) echo "  $kubectl delete clusterrolebinding $name" ;;
    esac
  done
)
last=namespace.yaml
if [ -n "$claims" ]; then
  echo "Keeping namespace $system because it contains PVCs." >&2
  last=service.yaml
fi
$kubectl delete --ignore-not-found -f "$deploy/extra/fencing.yaml" -f "$deploy/rbac.yaml" -f "$deploy/$last"
if [ -n "$others" ]; then
  {
    echo
    echo "These bindings were not created by this installation. They grant permissions to anyone who recreates the"
    echo "ServiceAccount $account in $system. To remove them:"
    echo "$others"
  } >&2
fi

# Deleting the CRD also deletes any new MultiClusters, whose finalizers would block forever without a daemon.
members=$(members)
if [ -n "$members" ]; then
  {
    echo
    echo 'The daemon was removed, but the CRD was kept because these MultiClusters were created in the meantime:'
    echo "$members" | sed 's/^/  /'
    echo "Install Flagship again ($kubectl apply -f $deploy/install.yaml), delete them, then run this again."
  } >&2
  exit 1
fi
# A fencing policy that outlives the CRD cannot be evaluated, and then rejects all writes to the former payload. These
# kinds exist since Kubernetes 1.30.
case "$admission" in
*validatingadmissionpolicies*)
  $kubectl delete validatingadmissionpolicybindings,validatingadmissionpolicies \
    --selector app.kubernetes.io/managed-by=flagship
  ;;
esac
# The policy that guards operators' pods needs the CRD, too.
case "$admission" in
*mutatingadmissionpolicies*)
  $kubectl delete mutatingadmissionpolicybindings,mutatingadmissionpolicies --ignore-not-found flagship-guard
  ;;
esac
$kubectl delete --ignore-not-found -f "$deploy/crds/multiclusters.yaml"
