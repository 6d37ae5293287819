# Forms of kubeconfigs. Each `form` names the answer of both programs, says what it shows, and has commands that write the
# kubeconfig `k`. The files in brackets are client-go's.
server="server: 'https://127.0.0.1:$API'"
ca="certificate-authority: ca.crt"
at="$server, $ca"
hidden="server: 'https://cluster.test:$API', $ca"
plugin="apiVersion: client.authentication.k8s.io/v1beta1, command: ./login"
broken="exec: {apiVersion: client.authentication.k8s.io/v1beta1, command: 'false'}"
oidc="client-id: app, idp-issuer-url: 'https://127.0.0.1:$ISSUER/'"
me=me:p%40ss@127.0.0.1

config() {
    printf '%s\n' "contexts: [{name: c, context: {cluster: c, user: u}}]" "clusters: [{name: c, cluster: {$1}}]" \
        "users: [{name: u, user: {${2-token: good}}}]" >k
}
pair() { config "$at" "client-certificate: $1, client-key: $2"; }
json() { python3 -c 'import json, sys; print(json.dumps(sys.stdin.read()))'; }

# Prints the expected answer, the form, and each program's answer and first line.
form() (
    eval "$3"
    answer() { if said=$("$@" 2>&1); then printf 'takes'; else printf 'refuses'; fi; printf '\t%s' "$(echo "$said" | tail -n 1 | tr -s ' \t' ' ')"; }
    given() { if [[ $file == pipe ]]; then "$@" --kubeconfig <(cat k); else "$@" --kubeconfig "$file"; fi; }
    : "${file:=k}"
    # The agent goes first, because kubectl writes renewed tokens.
    agent=$(answer given timeout 100 "$HANSE" agent --context c --dry-run </dev/null)
    kubectl=$(answer given timeout 100 "${HANSE_OTHER_KUBECTL:-kubectl}" auth whoami --context c -o 'jsonpath={..username}' </dev/null)
    printf '%s\t%s\t%s\t%s\n' "$1" "$2" "$kubectl" "$agent"
)

# Forms that tools write.
form takes 'tokenFile with a line end' 'echo good >t; config "$at" "tokenFile: t"'
form takes 'an old token beside a tokenFile' 'echo good >t; config "$at" "token: old, tokenFile: t"'
form takes 'wrapped base64' 'config "$server, certificate-authority-data: $(base64 ca.crt | json)"'
form takes 'empty fields beside exec' 'config "$at, proxy-url: \"\", tls-server-name: \"\"" "token: \"\", client-certificate-data: \"\", exec: {$plugin, env: null}"'
form takes 'client certificate of version 1' 'pair version1.crt version1.key'
form takes 'client key of P-521' 'pair client521.crt client521.key'
form takes 'authority of P-521' 'config "$server, certificate-authority: ca521.crt, tls-server-name: of521.test"'
form takes 'P-256 with SHA-512' 'config "$at, tls-server-name: sha512.test"'
form takes 'proxy-url, and a server that is its own authority' 'config "$server, certificate-authority: self.crt, tls-server-name: self.test, proxy-url: \"http://$me:$PROXY\""'
form takes 'proxy-url in spite of NO_PROXY' 'export NO_PROXY=127.0.0.1,cluster.test; config "$hidden, proxy-url: \"http://$me:$PROXY\""'
form takes 'the cluster in NO_PROXY, which ends with a comma' 'export HTTPS_PROXY=http://127.0.0.1:$PROXY NO_PROXY=0.0.0.0,; config "server: \"https://0.0.0.0:$API\", $ca"'
form takes 'HTTPS_PROXY without a scheme' 'export HTTPS_PROXY=$me:$PROXY; config "$hidden"'

# The file (tools/clientcmd/loader.go).
form takes 'UTF-16 with CRLF' 'config "$at"; python3 -c "t = open(\"k\").read(); open(\"k\", \"w\", encoding=\"utf-16\", newline=\"\r\n\").write(t)"'
form takes 'a pipe' 'config "$server, certificate-authority: $PWD/ca.crt"; file=pipe'
form takes 'paths relative to the file' 'mkdir -p dir; config "$server, certificate-authority: ../ca.crt" "exec: {${plugin/.\//..\/}}"; mv k dir; file=dir/k'
form takes 'anchors, a merge key, and `yes`' 'config "<<: *base, $server"; sed -i "1i x: \&base {insecure-skip-tls-verify: yes}" k'
form takes 'a key twice, and a second document' 'config "$at" "token: old, token: good"; printf -- "---\nusers: []\n" >>k'
form takes 'bytes as a list of numbers' 'config "$server, certificate-authority-data: [$(od -An -v -tu1 ca.crt | xargs | tr " " ,)]"'
form takes 'other entries that are broken' 'config "$at" "token: good}}, {name: v, user: {client-key: missing, exec: {}"'
# The server (rest/url_utils.go, tools/clientcmd/client_config.go).
form takes 'a scheme in capitals, and a last slash' 'config "server: \"HTTPS://127.0.0.1:$API/\", $ca"'
form takes 'a query and a fragment after the path' 'config "server: \"https://127.0.0.1:$API/./?a=b#c\", $ca"'
form takes 'no scheme, and no user' 'config "server: \"127.0.0.1:$PLAIN\""; sed -i "s/, user: u//" k'
form takes 'no TLS, so that a stale token is not sent' 'config "server: \"http://127.0.0.1:$PLAIN\"" "token: old"'
# Credentials (transport/round_trippers.go, transport/token_source.go, tools/clientcmd/validation.go).
form takes 'a token beside a missing tokenFile' 'config "$at" "token: good, tokenFile: missing"'
form takes 'tokenFile with spaces and CRLF' 'printf "  good \r\n\r\n" >t; config "$at" "tokenFile: t"'
form takes 'a missing client-key without a certificate' 'config "$at" "token: good, client-key: missing"'
form takes 'a username without a password, and a certificate' 'config "$at" "username: a, client-certificate: client.crt, client-key: client.key"'
# TLS (transport/transport.go, and Go's crypto/tls).
form takes 'certificate and key in one file, after EC PARAMETERS' '(openssl ecparam -name P-256; cat client.key client.crt) >both; pair both both'
form takes 'PKCS 8 under another label' 'openssl pkey -in client.key | sed "s/PRIVATE/ECDSA PRIVATE/" >x.key; pair client.crt x.key'
form takes 'a key without its public half' 'openssl ec -in client.key -no_public -out x.key 2>/dev/null; pair client.crt x.key'
form takes 'client key of Ed25519' 'pair ed25519.crt ed25519.key'
form takes 'client key of RSA in PKCS 1' 'pair rsa.crt rsa.key'
form takes 'server key of P-521' 'config "$at, tls-server-name: server521.test"'
form takes 'a bundle with text and a broken block' 'printf "text\n-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n" | cat - ca.crt >x.crt; config "$server, certificate-authority: x.crt"'
form takes 'a server certificate that is marked as an authority' 'config "$at, tls-server-name: marked.test"'
form takes 'insecure, and a server certificate of version 1' 'config "$server, insecure-skip-tls-verify: true, tls-server-name: old.test"'
form takes 'an empty authority file, and SSL_CERT_FILE' 'export SSL_CERT_FILE=$PWD/ca.crt; : >x.crt; config "$server, certificate-authority: x.crt"'
# Proxies (tools/clientcmd/config.go, and Go's net/http).
form takes 'SOCKS 5 with a password' 'config "$hidden, proxy-url: \"socks5://$me:$SOCKS\""'
form takes 'a proxy with TLS, and @ in its password' 'config "$hidden, proxy-url: \"https://me:p@ss@127.0.0.1:$TLS_PROXY\""'
form takes 'a proxy before a server without TLS' 'config "server: \"http://127.0.0.1:$PLAIN\", proxy-url: \"http://$me:$PROXY\""'
form takes 'https_proxy beside an empty HTTPS_PROXY' 'export HTTPS_PROXY= https_proxy=http://$me:$PROXY NO_PROXY=cluster.test:1,luster.test; config "$hidden"'
form takes 'a network in no_proxy' 'export HTTPS_PROXY=http://127.0.0.1:$PROXY no_proxy="a, 0.0.0.0/8"; config "server: \"https://0.0.0.0:$API\", $ca"'
form takes 'loopback beside HTTPS_PROXY' 'export HTTPS_PROXY=http://127.0.0.1:$PROXY; config "$at"'
# Plugins (plugin/pkg/client/auth/exec, plugin/pkg/client/auth/oidc).
form takes 'a certificate beside a plugin that would fail' 'config "$at" "client-certificate: client.crt, client-key: client.key, $broken"'
form takes 'a plugin that gives a certificate of version 1' 'config "$at" "exec: {$plugin, args: [$(echo "\"clientCertificateData\": $(json <version1.crt), \"clientKeyData\": $(json <version1.key)" | json)]}"'
form takes 'a plugin whose token has expired' 'config "$at" "exec: {$plugin, args: [$(echo "\"token\": \"good\", \"expirationTimestamp\": \"2001-01-01T00:00:00+01:00\"" | json)]}"'
form takes 'a plugin with a PATH of its own' 'PATH=$PWD:$PATH; config "$at" "exec: {${plugin/.\//}, env: [{name: PATH, value: /usr/bin}]}"'
form takes 'a plugin of v1 that needs the cluster' 'printf "#!/bin/sh\necho \"\$KUBERNETES_EXEC_INFO\" | grep -q \"audience.*shop\" && VERSION=v1 ./login\n" >picky; chmod +x picky; config "$at, extensions: [{name: client.authentication.k8s.io/exec, extension: {audience: shop}}]" "exec: {apiVersion: client.authentication.k8s.io/v1, command: ./picky, interactiveMode: Never, provideClusterInfo: true}"'
form takes 'oidc with a valid token' 'config "$at" "auth-provider: {name: oidc, config: {$oidc, id-token: $(cat id-token)}}"'
form takes 'oidc renews without a secret, at its own authority' 'config "$at" "auth-provider: {name: oidc, config: {$oidc, id-token: $(cat expired-token), refresh-token: again, idp-certificate-authority: ca.crt}}"'
form takes 'a token beside oidc' 'config "$at" "token: good, auth-provider: {name: oidc, config: {$oidc}}"'

form refuses 'a wrong token' 'config "$at" "token: wrong"'
form refuses 'an empty tokenFile' ': >t; config "$at" "tokenFile: t"'
form refuses 'another authority' 'config "$server, certificate-authority: ca521.crt"'
form refuses 'another name' 'config "$at, tls-server-name: other.test"'
form refuses 'an authority and insecure' 'config "$at, insecure-skip-tls-verify: true"'
form refuses 'the key of another certificate' 'pair client.crt old.key'
form refuses 'a proxy without its password' 'config "$at, proxy-url: \"http://127.0.0.1:$PROXY\""'
form refuses 'a plugin that fails' 'config "$at" "$broken"'
