package main

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha512"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"maps"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"
)

var encode = base64.RawURLEncoding.EncodeToString

// A provider serves many issuers, each below a path of its own. Its authority and its server have keys of P-521.
type provider struct {
	url       string
	authority authority
	// The issuers, as in an AuthenticationConfiguration.
	entries []object
	// The key of every issuer that is given no other.
	key *key
}

type authority struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

type key struct {
	private crypto.Signer
	jwk     object
}

type issuer struct {
	url string
	key *key
}

func curveKey(curve elliptic.Curve) *ecdsa.PrivateKey {
	return must(ecdsa.GenerateKey(curve, rand.Reader))
}

func template(subject pkix.Name) *x509.Certificate {
	return &x509.Certificate{Subject: subject, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
}

func newAuthority() authority {
	own, key := template(pkix.Name{CommonName: "authority"}), curveKey(elliptic.P521())
	own.IsCA, own.BasicConstraintsValid = true, true
	return authority{must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, own, own, key.Public(), key)))), key}
}

func (a authority) pem() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.certificate.Raw})
}

func (a authority) issue(leaf *x509.Certificate, key crypto.Signer) *tls.Certificate {
	der := must(x509.CreateCertificate(rand.Reader, leaf, a.certificate, key.Public(), a.key))
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// issueVersion1 takes the version and the extensions out of a certificate, and signs it again.
func (a authority) issueVersion1(leaf *x509.Certificate, key crypto.Signer) *tls.Certificate {
	var parts struct {
		Body      []asn1.RawValue
		Algorithm asn1.RawValue
		Signature asn1.BitString
	}
	must(asn1.Unmarshal(a.issue(leaf, key).Certificate[0], &parts))
	parts.Body = parts.Body[1:7]
	digest := sha512.Sum512(must(asn1.Marshal(parts.Body)))
	signature := must(ecdsa.SignASN1(rand.Reader, a.key, digest[:]))
	parts.Signature = asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)}
	return &tls.Certificate{Certificate: [][]byte{must(asn1.Marshal(parts))}, PrivateKey: key}
}

func startProvider() *provider {
	p := &provider{authority: newAuthority(), key: rsaKey(2048)}
	own := template(pkix.Name{CommonName: "provider"})
	own.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1)}
	server := httptest.NewUnstartedServer(http.DefaultServeMux)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{*p.authority.issue(own, curveKey(elliptic.P521()))}}
	server.EnableHTTP2 = true
	server.StartTLS()
	p.url = server.URL
	return p
}

func rsaKey(bits int) *key {
	private := must(rsa.GenerateKey(rand.Reader, bits))
	return &key{private, object{"kty": "RSA", "kid": rand.Text(), "n": encode(private.N.Bytes()), "e": encode(big.NewInt(int64(private.E)).Bytes())}}
}

func ecKey(curve elliptic.Curve) *key {
	private := curveKey(curve)
	point := must(private.PublicKey.Bytes())[1:]
	x, y := encode(point[:len(point)/2]), encode(point[len(point)/2:])
	return &key{private, object{"kty": "EC", "kid": rand.Text(), "crv": curve.Params().Name, "x": x, "y": y}}
}

func with(base, changes object) object {
	merged := maps.Clone(base)
	maps.Copy(merged, changes)
	return merged
}

func serve(path string, page any) {
	http.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) { json.NewEncoder(w).Encode(page) })
}

// configure adds an entry for an issuer. The changes replace its parts.
func (p *provider) configure(url string, changes object, ofIssuer object) issuer {
	own := with(object{"url": url, "audiences": []string{"hanse"}, "certificateAuthority": string(p.authority.pem())}, ofIssuer)
	mappings := object{"username": object{"claim": "sub", "prefix": "oidc:"}, "groups": object{"claim": "groups", "prefix": ""}}
	p.entries = append(p.entries, with(object{"issuer": own, "claimMappings": mappings}, changes))
	return issuer{url, p.key}
}

// publish serves an issuer's pages. The last key signs.
func (p *provider) publish(name string, keys ...*key) issuer {
	if len(keys) == 0 {
		keys = []*key{p.key}
	}
	var set []object
	for _, key := range keys {
		set = append(set, key.jwk)
	}
	url := p.url + "/" + name
	serve("/"+name+"/.well-known/openid-configuration", object{"issuer": url, "jwks_uri": url + "/keys"})
	serve("/"+name+"/keys", object{"keys": set})
	return issuer{url, keys[len(keys)-1]}
}

func (p *provider) issuer(name string, changes object, keys ...*key) issuer {
	p.configure(p.url+"/"+name, changes, nil)
	return p.publish(name, keys...)
}

// payload is the claims of ann, with changes.
func (i issuer) payload(changes object) string {
	return string(must(json.Marshal(with(object{"iss": i.url, "aud": "hanse", "sub": "ann", "exp": time.Now().Unix() + 3600}, changes))))
}

func (i issuer) token(changes object) string {
	return i.raw(nil, i.payload(changes))
}

// adding returns a token with further members, which are written as they are given.
func (i issuer) adding(members string) string {
	return i.raw(nil, strings.TrimSuffix(i.payload(nil), "}")+","+members+"}")
}

func (i issuer) headed(changes object) string {
	return i.raw(changes, i.payload(nil))
}

// raw signs a payload. The header's "salt" is the length of the salt of PSS; without it, Go takes the longest.
func (i issuer) raw(changes object, payload string) string {
	header := with(object{"alg": "RS256", "kid": i.key.jwk["kid"]}, changes)
	algorithm, head := header["alg"].(string), encode(must(json.Marshal(header)))
	signed := head + "." + encode([]byte(payload))
	hash := map[string]crypto.Hash{"256": crypto.SHA256, "384": crypto.SHA384, "512": crypto.SHA512}[algorithm[2:]]
	hasher := hash.New()
	if header["b64"] == false {
		hasher.Write([]byte(head + "." + payload))
	} else {
		hasher.Write([]byte(signed))
	}
	if private, isCurve := i.key.private.(*ecdsa.PrivateKey); isCurve {
		r, s, err := ecdsa.Sign(rand.Reader, private, hasher.Sum(nil))
		size := (private.Params().BitSize + 7) / 8
		return signed + "." + encode(append(must(r, err).FillBytes(make([]byte, size)), s.FillBytes(make([]byte, size))...))
	}
	var options crypto.SignerOpts = hash
	if algorithm[0] == 'P' {
		salt, _ := header["salt"].(int)
		options = &rsa.PSSOptions{Hash: hash, SaltLength: salt}
	}
	return signed + "." + encode(must(i.key.private.Sign(rand.Reader, hasher.Sum(nil), options)))
}
