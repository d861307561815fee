# A fleet lives on SPIRE's files through renewals, new roots and an outage; testing/controllers/cmd/svids stands in for SPIRE.
# clusters: newyork sheffield
# needs: svids openssl
source "$ROOT/testing/ecosystem/lib/scenario.sh"
source "$ROOT/testing/ecosystem/lib/certificates.sh"
umask 077

# newyork has the files of the example's spiffe-helper, sheffield those of the agent.
setting() { sed -n "s/^ *$1 *[=:] \"\(.*\)\"/\1/p" "$EXAMPLES"/spire/{helper.conf,identity.yaml} | grep .; }
declare -A SVID=([newyork]=pki/newyork/$(setting svid_file_name) [sheffield]=pki/sheffield/svid.0.pem)
declare -A KEY=([newyork]=pki/newyork/$(setting svid_key_file_name) [sheffield]=pki/sheffield/svid.0.key)
declare -A BUNDLE=([newyork]=pki/newyork/$(setting svid_bundle_file_name) [sheffield]=pki/sheffield/bundle.0.pem)
mkdir -p pki/{newyork,sheffield}

authority() { svids -id spiffe://example.com -life 24h -out "$@"; }

# issue MEMBER AUTHORITY [FLAGS…]
issue() {
  local id
  id=$(setting spiffeIDTemplate | sed "s/{{ .TrustDomain }}/${DOMAIN:-example.com}/; s/newyork/$1/")
  svids -id "$id" -out "$1" -issuer "${@:2}"
}

# In place and in this order, as spiffe-helper does.
write() {
  cat "$1.pem" >"${SVID[$1]}"
  cat "$1.key" >"${KEY[$1]}"
  cat bundle.pem >"${BUNDLE[$1]}"
}

# publish ROOT…
publish() {
  cat "${@/%/.pem}" >bundle.pem
  for member in newyork sheffield; do write $member; done
  for member in newyork sheffield; do eventually loaded $member $member.pem $#; done
}

# rotate MEMBER AUTHORITY [FLAGS…]: until the other member has accepted it.
rotate() {
  local links
  links=$(handshakes "$1")
  issue "$@"
  write "$1"
  eventually relinked "$1" "$links"
}

step "a fleet starts with SVIDs of an hour, from a root in its last hours, beside one that has expired"
authority yesterday -age 31h
authority today -age 19h
cat yesterday.pem today.pem >bundle.pem
for member in newyork sheffield; do
  issue $member today -age 25m
  write $member
  start_daemon $member
done
create_members
before=$(lead)
eventually all_well 'certificates|links' --tls-dir pki
says 'newyork of fleet federation, [0-9]+m[0-9s]* left' findings certificates --tls-dir pki
not grep -i expire logs/*-flagship

step "the example's pods are admitted, and with them check misses no Secret"
says 'fail newyork: no certificate found' findings certificates
for member in newyork sheffield; do
  k $member apply --server-side --force-conflicts -k "$EXAMPLES/spire" >/dev/null
  eventually says pod/ k $member -n $SYSTEM get pods -o name
done
all_well certificates

step "a certificate that comes long before its key does no harm"
links=$(handshakes sheffield)
issue sheffield today
cat sheffield.pem >"${SVID[sheffield]}"
eventually grep -q 'svid.0.key does not match the certificate.*still using' logs/sheffield-flagship
write sheffield
eventually relinked sheffield "$links"

step "a new root is published, signs through a nested server in each cluster, and the old ones go"
authority upstream -life 8760h -age 24h
publish yesterday today upstream
for member in newyork sheffield; do
  authority $member-server -issuer upstream -age 19h
  rotate $member $member-server
  all_well 'certificates|links' --tls-dir pki
done
publish upstream
all_well 'certificates|links' --tls-dir pki

step "SPIRE is down: an overdue SVID is reported, and an expired one still links"
rotate sheffield sheffield-server -age 50m
says 'warn .*expires in [0-9]+m.* -> SPIRE should renew it' findings certificates --tls-dir pki
rotate sheffield sheffield-server -age 3h
says 'fail .*expired at' findings certificates --tls-dir pki
rotate sheffield sheffield-server

step "an SVID of another trust domain is refused"
DOMAIN=other.example.com issue newyork newyork-server
write newyork
eventually grep -q 'unverifiable.*other.example.com' logs/sheffield-flagship
says 'fail .*trust domain other.example.com' findings certificates --tls-dir pki
rotate newyork newyork-server
eventually all_well 'certificates|links' --tls-dir pki
same "$before" "$(lead)"
ask never-twice nginx
