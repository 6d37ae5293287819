// Command issuer is a stand-in for an OpenID Connect issuer on loopback: discovery and keys over HTTPS, signatures by Go's standard
// library, and the logins of login.go.
//
// It prints its URL and certificate as one line of JSON. For each line {"alg", "claims"} on its standard input it replaces its key by a
// new one of that algorithm, and prints a token as a JSON string. It ends with its standard input.
package main

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
)

type object = map[string]any

var encode = base64.RawURLEncoding.EncodeToString

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// sign makes a key, and returns its public half and its signature of the message.
func sign(algorithm, message string) (object, []byte) {
	hash := map[string]crypto.Hash{"256": crypto.SHA256, "384": crypto.SHA384, "512": crypto.SHA512}[algorithm[2:]]
	hasher := hash.New()
	hasher.Write([]byte(message))
	digest, size := hasher.Sum(nil), hash.Size()
	if curve, found := map[string]elliptic.Curve{"ES256": elliptic.P256(), "ES384": elliptic.P384()}[algorithm]; found {
		key := must(ecdsa.GenerateKey(curve, rand.Reader))
		return publicHalf(key), signDigest(key, digest)
	}
	key := must(rsa.GenerateKey(rand.Reader, 2048))
	var options crypto.SignerOpts = hash
	if algorithm[0] == 'P' {
		options = &rsa.PSSOptions{Hash: hash, SaltLength: size}
	}
	return object{"kty": "RSA", "n": encode(key.N.Bytes()), "e": "AQAB"}, must(key.Sign(rand.Reader, digest, options))
}

func publicHalf(key *ecdsa.PrivateKey) object {
	point := must(key.PublicKey.Bytes())[1:]
	return object{"kty": "EC", "crv": key.Params().Name, "x": encode(point[:len(point)/2]), "y": encode(point[len(point)/2:])}
}

// signDigest needs a digest of the curve's size.
func signDigest(key *ecdsa.PrivateKey, digest []byte) []byte {
	r, s, err := ecdsa.Sign(rand.Reader, key, digest)
	return append(must(r, err).FillBytes(make([]byte, len(digest))), s.FillBytes(make([]byte, len(digest)))...)
}

func main() {
	var published atomic.Value
	loginKey := serveLogins()
	http.HandleFunc("GET /.well-known/openid-configuration", func(w http.ResponseWriter, r *http.Request) {
		own := "https://" + r.Host
		json.NewEncoder(w).Encode(object{
			"issuer": own, "jwks_uri": own + "/keys", "authorization_endpoint": own + "/authorize?tenant=a", "token_endpoint": own + "/token",
			"device_authorization_endpoint": own + "/device", "revocation_endpoint": own + "/revoke",
		})
	})
	http.HandleFunc("GET /keys", func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(object{"keys": []any{published.Load(), loginKey}})
	})
	server := httptest.NewTLSServer(http.DefaultServeMux)
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	out.Encode(object{"url": server.URL, "certificateAuthority": string(certificate)})
	var order struct {
		Alg    string
		Claims json.RawMessage
	}
	for in.Decode(&order) == nil {
		id := rand.Text()
		message := encode(must(json.Marshal(object{"alg": order.Alg, "kid": id}))) + "." + encode(order.Claims)
		key, signature := sign(order.Alg, message)
		key["kid"] = id
		published.Store(key)
		out.Encode(message + "." + encode(signature))
	}
}
