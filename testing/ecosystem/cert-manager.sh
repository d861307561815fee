# cert-manager issues and renews a fleet's certificates, and its authority is replaced without a second payload.
# clusters: newyork sheffield
# needs: cert-manager openssl github.com/cert-manager/cert-manager
source "$ROOT/testing/ecosystem/lib/scenario.sh"
source "$ROOT/testing/ecosystem/lib/certificates.sh"
source "$ROOT/testing/ecosystem/lib/cert-manager.sh"
source "$EXAMPLES/cert-manager/functions.sh"
MEMBERS=(newyork sheffield)
export FLAGSHIP_CONTEXTS=newyork,sheffield

step "each cluster issues its member's certificate from the fleet's authority"
for member in "${MEMBERS[@]}"; do install_cert_manager $member; done
make_authority flagship-ca >/dev/null
issue_from flagship-ca >/dev/null

step "a fleet that runs on certificates of flagship pki changes over"
flagship pki init --fleet federation --out by-hand "${MEMBERS[@]/#/--member=}" >/dev/null
for member in "${MEMBERS[@]}"; do
  in_system $member delete certificate,secret flagship-tls >/dev/null
  k $member apply -f by-hand/$member/secret.yaml >/dev/null
  mount_secret $member
  start_daemon $member
done
create_members
before=$(lead)
in_system newyork create secret generic by-hand --from-file by-hand/ca.crt >/dev/null
for member in "${MEMBERS[@]}"; do in_system $member annotate secret flagship-tls cert-manager.io/issuer-name=none; done >/dev/null
trust by-hand flagship-ca >/dev/null
for member in "${MEMBERS[@]}"; do deliver $member 2; done
issue_from flagship-ca >/dev/null
for member in "${MEMBERS[@]}"; do deliver_and_link $member 2; done
trust flagship-ca >/dev/null
for member in "${MEMBERS[@]}"; do deliver $member 1; done
eventually all_well 'certificates|links'
same "$before" "$(lead)"

step "a rolling update of cert-manager in the leader's cluster; the new one renews"
start_in sheffield new-cert-manager cert-manager
eventually grep -qi 'attempting to acquire' logs/sheffield-new-cert-manager
stop sheffield-cert-manager
renew sheffield flagship-tls
deliver_and_link sheffield 1
same "$before" "$(lead)"

step "the authority is renewed in one cluster, and the other's old copy still fits"
renew newyork flagship-ca
renew newyork flagship-tls
deliver_and_link newyork 1
not cmp -s pki/{newyork,sheffield}/ca.crt
all_well 'certificates|links'

step "the copy is refreshed; a cluster that has lost the authority makes no new one, and gets it back"
make_authority flagship-ca >/dev/null
key=$(authority_key sheffield flagship-ca | grep .)
in_system newyork delete certificate,secret flagship-ca >/dev/null
says 'that newyork lacks' not make_authority flagship-ca
(MEMBERS=(sheffield newyork) && make_authority flagship-ca) >/dev/null
same "$key" "$(authority_key newyork flagship-ca)"

step "the authority is replaced, with no pause to help and one cluster always ahead"
make_authority flagship-ca-2 >/dev/null
trust flagship-ca flagship-ca-2 >/dev/null
for member in "${MEMBERS[@]}"; do deliver $member 2; done
issue_from flagship-ca-2 >/dev/null
for member in "${MEMBERS[@]}"; do deliver_and_link $member 2; done
trust flagship-ca-2 >/dev/null
for member in "${MEMBERS[@]}"; do
  deliver $member 1
  in_system $member delete certificate,issuer,secret flagship-ca --ignore-not-found >/dev/null
done
all_well 'certificates|links'
same "$before" "$(lead)"

step "with step 1 left out the members lose each other: the pause holds, check says why, step 1 mends it"
flagship pause --reason "new authority" >/dev/null
make_authority flagship-ca-3 >/dev/null
(MEMBERS=(newyork) && issue_from flagship-ca-3) >/dev/null
says 'fail sheffield.* does not trust the CA of newyork' findings certificates
trust flagship-ca-3 >/dev/null
deliver newyork 1
eventually sees newyork sheffield Down
eventually says 'False NoLeader.*pause' condition newyork Ready mc/newyork
trust flagship-ca-2 flagship-ca-3 >/dev/null
for member in "${MEMBERS[@]}"; do deliver $member 2; done
eventually all_well 'certificates|links'
flagship resume >/dev/null
same "$before" "$(lead)"

step "both certificates change during a switchover"
for member in "${MEMBERS[@]}"; do renew $member flagship-tls; done
start switchover flagship switchover --to newyork
for member in "${MEMBERS[@]}"; do mount_secret $member; done
wait "${PIDS[switchover]}"
for member in "${MEMBERS[@]}"; do eventually loaded $member pki/$member/tls.crt 2; done
eventually leads newyork
eventually stands_by sheffield
ask never-twice nginx

step "the cluster that made the authority is lost while it leads; the other renews as it takes over"
k sheffield patch mc/sheffield --type merge --patch '{"spec": {"election": {"failback": "Manual"}}}' >/dev/null
ask cut newyork
stop newyork-flagship KILL
renew sheffield flagship-tls
deliver sheffield 2
eventually leads sheffield
before=$(identity sheffield nginx)

step "it returns with a new certificate too, and stands by"
renew newyork flagship-tls
mount_secret newyork
ask heal
start_daemon newyork
eventually stands_by newyork
eventually none newyork deployments,pods
eventually all_well 'certificates|links'
same "$before" "$(identity sheffield nginx)"
