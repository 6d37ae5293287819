# Starts a kube-apiserver in the working directory, with many kinds of credentials, and proxies in front of it.
# Takes PROGRAMS, and the free ports API, ETCD, PEER, PLAIN, PROXY, TLS_PROXY, SOCKS and ISSUER on 127.0.0.1.
set -eu
key() { openssl ecparam -name "P-$2" -genkey -noout -out "$1.key"; }
authority() { key "$1" "$2"; openssl req -x509 -key "$1.key" -subj "/CN=$1" -out "$1.crt" "${@:3}"; }
signed() { openssl req -x509 -key "$1.key" -subj "/O=system:masters/CN=$1" -CA "$2.crt" -CAkey "$2.key" -out "$1.crt" "${@:3}"; }
# OpenSSL 3.0 writes X.509 version 1 for a certificate without extensions.
old() { openssl req -new -key "$1.key" -subj "/O=system:masters/CN=$1" | openssl x509 -req -CA ca.crt -CAkey ca.key -out "$1.crt"; }
leaf=(-addext basicConstraints=CA:FALSE)

authority ca 256
authority ca521 521 -sha512
authority self 256 -addext subjectAltName=DNS:self.test
for name in server marked of521 sha512 client version1 old; do key $name 256; done
key client521 521
key server521 521
openssl genpkey -algorithm ed25519 -out ed25519.key
openssl genrsa -traditional -out rsa.key 2048
signed server ca "${leaf[@]}" -addext subjectAltName=IP:127.0.0.1,IP:0.0.0.0,DNS:cluster.test
signed marked ca -addext subjectAltName=DNS:marked.test
signed of521 ca521 -sha512 "${leaf[@]}" -addext subjectAltName=DNS:of521.test
signed sha512 ca -sha512 "${leaf[@]}" -addext subjectAltName=DNS:sha512.test
signed server521 ca "${leaf[@]}" -addext subjectAltName=DNS:server521.test
for name in client client521 ed25519 rsa; do signed $name ca "${leaf[@]}"; done
old version1
old old

jwt() { printf 'e30.%s.c2ln' "$(printf '{"exp":%s}' "$1" | base64 | tr -d =)"; }
jwt 4102444800 >id-token
jwt 1000000000 >expired-token
printf '%s\n' good,token,1,system:masters weak,nobody,2 "$(cat id-token),oidc,3,system:masters" >tokens.csv

cat >login <<'PLUGIN'
#!/bin/sh
echo ran >>"$(dirname "$0")/runs"
printf '{"apiVersion": "client.authentication.k8s.io/%s", "kind": "ExecCredential", "status": {%s}}' "${VERSION:-v1beta1}" "${1:-\"token\": \"good\"}"
PLUGIN
chmod +x login

names=()
for name in self marked of521 sha512 server521 old; do names+=(--tls-sni-cert-key "$name.crt,$name.key:$name.test"); done
"$PROGRAMS/etcd" --data-dir etcd --unsafe-no-fsync --listen-peer-urls "http://127.0.0.1:$PEER" \
    --listen-client-urls "http://127.0.0.1:$ETCD" --advertise-client-urls "http://127.0.0.1:$ETCD" &
"$PROGRAMS/kube-apiserver" --etcd-servers "http://127.0.0.1:$ETCD" --bind-address 127.0.0.1 --secure-port "$API" \
    --advertise-address 127.0.0.1 --endpoint-reconciler-type none --service-cluster-ip-range 10.0.0.0/24 \
    --tls-cert-file server.crt --tls-private-key-file server.key "${names[@]}" \
    --client-ca-file ca.crt --token-auth-file tokens.csv --anonymous-auth=false --authorization-mode RBAC \
    --service-account-issuer https://cluster.test --service-account-key-file rsa.key --service-account-signing-key-file rsa.key &
python3 fronts.py &
kubectl=(kubectl --server "https://127.0.0.1:$API" --certificate-authority ca.crt --token good)
"${kubectl[@]}" proxy --port "$PLAIN" &
until "${kubectl[@]}" get --raw /readyz; do sleep 0.5; done
# Without controllers the role `admin` has no rules.
"${kubectl[@]}" create clusterrolebinding hanse --clusterrole cluster-admin --group hanse:cluster-admin
touch ready
wait
