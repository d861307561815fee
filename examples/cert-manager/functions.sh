# Source this in bash. MEMBERS lists the fleet's kubectl contexts, each named after its member; the first creates the CAs.
CERT_MANAGER_FILES=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

in_system() { kubectl --namespace kube-vip-multi-cluster-system --context "$@"; }

# authority_key MEMBER NAME: prints nothing if that cluster has none.
authority_key() { in_system "$1" get "secret/$2" --ignore-not-found -o 'jsonpath={.data.tls\.key}'; }

# make_authority NAME: in the first cluster, with a copy of its Secret in the others.
make_authority() {
  local member first other
  # A rebuilt first cluster would generate a new key, and its copies would overwrite the one that the fleet trusts.
  first=$(authority_key "${MEMBERS[0]}" "$1") || return
  for member in "${MEMBERS[@]:1}"; do
    other=$(authority_key "$member" "$1") || return
    [[ -z $other || $other == "$first" ]] && continue
    echo "$member has an authority $1 that ${MEMBERS[0]} lacks: begin MEMBERS with a cluster that has the fleet's" >&2
    return 1
  done
  sed "s/flagship-ca/$1/" "$CERT_MANAGER_FILES/authority.yaml" | in_system "${MEMBERS[0]}" apply -f - || return
  in_system "${MEMBERS[0]}" wait "certificate/$1" --for condition=Ready --timeout 2m || return
  for member in "${MEMBERS[@]:1}"; do
    in_system "${MEMBERS[0]}" get "secret/$1" -o json | jq '.metadata |= {name}' |
      in_system "$member" apply --server-side -f - || return
  done
}

# issue_from NAME: every member gets its certificate from that CA.
issue_from() {
  local member
  for member in "${MEMBERS[@]}"; do
    sed "s/newyork/$member/; s/flagship-ca/$1/" "$CERT_MANAGER_FILES/member.yaml" | in_system "$member" apply -f - || return
    in_system "$member" wait certificate/flagship-tls --for condition=Ready --timeout 2m || return
  done
}

# trust NAME…: every member trusts these CAs in addition to the one that issued its certificate.
trust() {
  local member secrets patch
  secrets=$(in_system "${MEMBERS[0]}" get "${@/#/secret/}" -o json) || return
  patch=$(jq '{stringData: {"trust.crt": (.items // [.] | map(.data["ca.crt"] | @base64d) | add)}}' <<<"$secrets") || return
  for member in "${MEMBERS[@]}"; do
    in_system "$member" patch secret flagship-tls --patch "$patch" || return
  done
}
