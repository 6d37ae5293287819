package main

// The forms follow the branches of k8s.io/apiserver's plugin/pkg/authenticator/token, of go-oidc v2 and of go-jose v2.

import (
	"crypto/elliptic"
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"time"
)

const ann, refused = "oidc:ann", "401"

// resigned is a token with the signature of another.
func resigned(token, other string) string {
	return token[:strings.LastIndex(token, ".")] + other[strings.LastIndex(other, "."):]
}

func (p *provider) algorithms() []form {
	usual, short, odd := p.issuer("rsa", nil), p.issuer("short", nil, rsaKey(1024)), p.issuer("odd", nil, rsaKey(2049))
	p521 := p.issuer("p521", nil, ecKey(elliptic.P521()))
	marked := p.issuer("marked", nil, &key{p.key.private, with(p.key.jwk, object{"use": "enc", "alg": "RSA-OAEP"})})
	var many []*key
	for range 99 {
		many = append(many, ecKey(elliptic.P256()))
	}
	alg := func(i issuer, name string) string { return i.headed(object{"alg": name}) }
	forged := func(i issuer, name string) string {
		return resigned(i.raw(object{"alg": name}, i.payload(object{"sub": "bob"})), alg(i, name))
	}
	return []form{
		{name: "RS256; the issuer's authority and server have P-521", token: usual.token(nil), want: ann},
		{name: "ES512", token: alg(p521, "ES512"), want: ann},
		{name: "ES512, another token's signature", token: forged(p521, "ES512"), want: refused},
		{name: "ES256 with a key of P-521", token: alg(p521, "ES256"), want: refused},
		{name: "RS256 with 1,024 bits", token: alg(short, "RS256"), want: ann},
		{name: "RS384 with 1,024 bits", token: alg(short, "RS384"), want: ann},
		{name: "RS512 with 1,024 bits", token: alg(short, "RS512"), want: ann},
		{name: "RS384 with 1,024 bits, another token's signature", token: forged(short, "RS384"), want: refused},
		{name: "PS512 with 1,024 bits", token: alg(short, "PS512"), want: ann},
		{name: "PS256 with the longest salt", token: alg(usual, "PS256"), want: ann},
		{name: "PS384 with a salt of 20 bytes", token: usual.headed(object{"alg": "PS384", "salt": 20}), want: ann},
		{name: "PS256 with 2,049 bits", token: alg(odd, "PS256"), want: ann},
		{name: "PS256, another token's signature", token: forged(usual, "PS256"), want: refused},
		{name: "HS256 in the header of an RSA signature", token: alg(usual, "HS256"), want: refused},
		{name: "alg none", token: encode([]byte(`{"alg":"none"}`)) + "." + encode([]byte(usual.payload(nil))) + ".", want: refused},
		{name: "a key with use enc and another alg", token: marked.token(nil), want: ann},
		{name: "the 100th key of a set", token: p.issuer("many", nil, append(many, p.key)...).token(nil), want: ann},
	}
}

func (p *provider) headers() []form {
	i := p.issuer("headers", nil, rsaKey(1024), p.key)
	return []form{
		{name: "an empty kid", token: i.headed(object{"kid": ""}), want: ann},
		{name: "kid null, and the second key", token: i.headed(object{"kid": nil}), want: ann},
		{name: "an unknown kid", token: i.headed(object{"kid": "other"}), want: refused},
		{name: "crit names b64", token: i.headed(object{"crit": []string{"b64"}, "b64": true}), want: ann},
		{name: "b64 false: signed unencoded", token: i.headed(object{"crit": []string{"b64"}, "b64": false}), want: ann},
		{name: "an empty crit", token: i.headed(object{"crit": []string{}}), want: ann},
		{name: "crit names an unknown extension", token: i.headed(object{"crit": []string{"exp"}}), want: refused},
		{name: "a padded signature", token: i.token(nil) + "==", want: refused},
		{name: "a word after the token in the header", token: i.token(nil) + " more", want: ann},
		{name: "a line end after the token in a TokenReview", token: i.token(nil) + "\r\n", reviewed: true, want: ann},
	}
}

func (p *provider) claims() []form {
	i, now := p.issuer("claims", nil), time.Now().Unix()
	email := p.issuer("email", object{"claimMappings": object{"username": object{"claim": "email", "prefix": "oidc:"}, "uid": object{"claim": "id"}}})
	groups := func(count int) (all []string) {
		for number := range count {
			all = append(all, fmt.Sprintf("%045d", number))
		}
		return all
	}
	upper := strings.NewReplacer(`"iss"`, `"ISS"`, `"aud"`, `"Aud"`, `"exp"`, `"EXP"`).Replace(i.payload(nil))
	return []form{
		{name: "250 groups: 16 KB", token: i.token(object{"groups": groups(250)}), want: ann + ", 250 groups"},
		{name: "1,500 groups: 96 KB", token: i.token(object{"groups": groups(1500)}), want: ann + ", 1500 groups"},
		{name: "14,000 groups in a TokenReview: 900 KB", token: i.token(object{"groups": groups(14000)}), reviewed: true, want: ann + ", 14000 groups"},
		{name: "exp in a string", token: i.token(object{"exp": fmt.Sprint(now + 3600)}), want: ann},
		{name: "exp in a string, with an exponent", token: i.token(object{"exp": "9.1e9"}), want: ann},
		{name: "exp in a string, past", token: i.token(object{"exp": fmt.Sprint(now - 5)}), want: refused},
		{name: "exp with a fraction", token: i.token(object{"exp": float64(now) + 3600.5}), want: ann},
		{name: "exp in nanoseconds", token: i.token(object{"exp": now * 1e9}), want: ann},
		{name: "exp as a date", token: i.token(object{"exp": "2200-01-01T00:00:00Z"}), want: refused},
		{name: "exp null", token: i.token(object{"exp": nil}), want: refused},
		{name: "nbf and iat in strings", token: i.token(object{"nbf": fmt.Sprint(now), "iat": fmt.Sprint(now)}), want: ann},
		{name: "nbf before 1970: Go's zero time", token: i.token(object{"nbf": time.Time{}.Unix()}), want: ann},
		{name: "nbf 50 s ahead, iat a day ahead", token: i.token(object{"nbf": now + 50, "iat": now + 86400}), want: ann},
		{name: "nbf in a string, an hour ahead", token: i.token(object{"nbf": fmt.Sprint(now + 3600)}), want: refused},
		{name: "null among the audiences", token: i.token(object{"aud": []any{nil, "hanse"}}), want: ann},
		{name: "a number among the audiences", token: i.token(object{"aud": []any{1, "hanse"}}), want: refused},
		{name: "ISS, Aud and EXP", token: i.raw(nil, upper), want: ann},
		{name: "iss and sub twice: the last counts", token: i.adding(`"iss":"` + i.url + `","sub":"bob"`), want: "oidc:bob"},
		{name: "a name in Latin-1", token: i.adding("\"name\":\"J\xf6rg\""), want: ann},
		{name: "half a surrogate pair in a name", token: i.adding(`"name":"ann \ud83d"`), want: ann},
		{name: "a claim that is 200 levels deep", token: i.adding(`"a":` + strings.Repeat("[", 200) + strings.Repeat("]", 200)), want: ann},
		{name: "groups as one string", token: i.token(object{"groups": "dev"}), want: ann + ", dev"},
		{name: "groups null", token: i.token(object{"groups": nil}), want: ann},
		{name: "null among the groups", token: i.token(object{"groups": []any{"dev", nil}}), want: ann + ", dev"},
		{name: "numbers as groups", token: i.token(object{"groups": []int{1}}), want: refused},
		{name: "the claim of the uid is null", token: email.token(object{"email": "ann", "id": nil}), want: ann},
		{name: "email_verified in a string", token: email.token(object{"email": "ann", "id": "1", "email_verified": "true"}), want: refused},
		{name: "an empty username: all such people would be one", token: i.token(object{"sub": ""}), want: "oidc:", hanse: refused},
	}
}

func (p *provider) expressions() []form {
	named := func(name, username, groups string) issuer {
		return p.issuer(name, object{"claimMappings": object{"username": object{"expression": username}, "groups": object{"expression": groups}}})
	}
	ruled := func(name, rule string) issuer {
		return p.issuer(name, object{"claimValidationRules": []object{{"expression": rule}}})
	}
	whole, text := named("whole", "string(int(claims.id))", "claims.?roles.orValue(null)"), named("text", "string(claims.id)", "[]")
	nested := named("nested", "claims.sub", "claims.resource_access.my__dash__app.roles.filter(r, r.startsWith('0')).map(r, 'app:' + r)")
	doubles, mixed := ruled("doubles", "claims.exp - 30.0 > claims.iat"), ruled("mixed", "claims.level == 2 && claims.exp - claims.iat <= 86400")
	roles := object{"resource_access": object{"my-app": object{"roles": slices.Repeat([]string{"0", "1"}, 5000)}}}
	return []form{
		{name: "CEL: numbers are doubles", token: doubles.token(object{"iat": 1}), want: ann},
		{name: "CEL: doubles compared with integers", token: mixed.token(object{"level": 2, "iat": time.Now().Unix()}), want: ann},
		{name: "CEL: an integer is subtracted from a double", token: ruled("integer", "claims.exp - 30 > 0").token(nil), want: refused},
		{name: "CEL: a numeric id as the username; groups null", token: whole.token(object{"id": 12345678}), want: "12345678"},
		{name: "CEL: an id above 2^53 is rounded", token: whole.token(object{"id": 1<<53 + 1}), want: "9007199254740992"},
		{name: "CEL: a double as a string", token: text.token(object{"id": 12345678}), want: "1.2345678e+07"},
		{name: "CEL: an escaped name, and 10,000 roles", token: nested.token(roles), want: "ann, 5000 groups"},
	}
}

func (p *provider) discovery() []form {
	keys := p.publish("store").url + "/keys"
	at := func(name string, page func(url string) object) issuer {
		serve("/"+name+"/.well-known/openid-configuration", page(p.url+"/"+name))
		return p.configure(p.url+"/"+name, nil, nil)
	}
	keysAt := func(name, location string) issuer {
		return at(name, func(url string) object { return object{"issuer": url, "jwks_uri": location} })
	}
	redirect := func(path, location string, code int) string {
		http.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", location)
			w.WriteHeader(code)
		})
		return p.url + path
	}
	serve("/google", object{"issuer": "https://accounts.google.com", "jwks_uri": keys})
	google := p.configure("https://accounts.google.com", nil, object{"discoveryURL": p.url + "/google"})
	serve("/elsewhere", object{"issuer": p.url + "/moved", "jwks_uri": keys})
	redirect("/moved/.well-known/openid-configuration", "../../elsewhere?v=2", http.StatusPermanentRedirect)
	serve("/slash/.well-known/openid-configuration", object{"issuer": p.url + "/slash/", "jwks_uri": keys})
	plain := httptest.NewServer(http.DefaultServeMux).URL + "/store/keys"
	return []form{
		{name: "Google's iss without a scheme", token: google.token(object{"iss": "accounts.google.com"}), want: ann},
		{name: "jwks_uri redirects", token: keysAt("found", redirect("/old", keys, http.StatusFound)).token(nil), want: ann},
		{name: "jwks_uri redirects to itself", token: keysAt("circle", redirect("/round", "round", http.StatusFound)).token(nil), want: refused},
		{name: "discovery redirects to a relative URL", token: p.configure(p.url+"/moved", nil, nil).token(nil), want: ann},
		{name: "discovery has Issuer and JWKS_URI", token: at("upper", func(url string) object { return object{"Issuer": url, "JWKS_URI": keys} }).token(nil), want: ann},
		{name: "an issuer that ends with a slash", token: p.configure(p.url+"/slash/", nil, nil).token(nil), want: ann},
		{name: "keys over HTTP: the network could replace them", token: keysAt("plain", plain).token(nil), want: ann, hanse: refused},
	}
}

func (p *provider) distributed() []form {
	i, other := p.issuer("distributed", nil), p.publish("directory", rsaKey(2048))
	from := func(source object) string {
		return i.token(object{"_claim_names": object{"groups": "src1"}, "_claim_sources": object{"src1": source}})
	}
	source := func(name, answer string) object {
		http.HandleFunc("GET /source/"+name, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "Bearer hush" {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			fmt.Fprintln(w, answer)
		})
		return object{"endpoint": p.url + "/source/" + name, "access_token": "hush"}
	}
	dev := object{"groups": []string{"dev"}}
	own := source("own", i.token(dev))
	return []form{
		{name: "distributed groups", token: from(own), want: ann + ", dev"},
		{name: "distributed groups, signed by another issuer", token: from(source("other", other.token(dev))), want: ann + ", dev"},
		{name: "distributed groups without an access token, as Entra's", token: from(object{"endpoint": own["endpoint"]}), want: refused},
		{name: "distributed groups that have expired", token: from(source("old", i.token(with(dev, object{"exp": 1})))), want: refused},
		{name: "distributed groups for another audience", token: from(source("foreign", i.token(with(dev, object{"aud": "b"})))), want: refused},
		{name: "a source that lacks the groups", token: from(source("empty", i.token(nil))), want: refused},
		{name: "aggregated groups are ignored", token: from(object{"JWT": i.token(dev)}), want: ann},
	}
}

// reviews serves the token webhook. It fails as a token's script says, then accepts the token, and begins again.
func (p *provider) reviews() []form {
	foreign := p.issuer("shared", nil).token(object{"aud": "other"})
	scripts := map[string][]int{"busy": {429}, "failing": {500, 502, 504, 500}, "down": {500, 500, 500, 500, 500}, "later": {503, 503, 503}, foreign: {}}
	var lock sync.Mutex
	left := maps.Clone(scripts)
	http.HandleFunc("POST /review", func(w http.ResponseWriter, r *http.Request) {
		var review struct{ Spec struct{ Token string } }
		json.NewDecoder(r.Body).Decode(&review)
		lock.Lock()
		defer lock.Unlock()
		token := review.Spec.Token
		script, isKnown := left[token]
		if len(script) > 0 {
			if token != "down" {
				left[token] = script[1:]
			}
			if token == "later" {
				w.Header().Set("Retry-After", "0")
			}
			w.WriteHeader(script[0])
			return
		}
		if isKnown {
			left[token] = scripts[token]
		}
		w.Header().Set("Content-Type", "application/json")
		status := object{"authenticated": isKnown, "user": object{"username": "reviewed"}}
		json.NewEncoder(w).Encode(object{"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "status": status})
	})
	return []form{
		{name: "webhook: 429 once", token: "busy", want: "reviewed"},
		{name: "webhook: 5xx four times", token: "failing", want: "reviewed"},
		{name: "webhook: always 500", token: "down", want: refused},
		{name: "webhook: 503 with Retry-After three times", token: "later", want: "reviewed"},
		{name: "webhook: a token that its issuer's entry refuses", token: foreign, want: "reviewed"},
	}
}

func (p *provider) certificates() (all []form) {
	subject, key := pkix.Name{CommonName: "ann", Organization: []string{"dev"}}, curveKey(elliptic.P256())
	commonName := asn1.ObjectIdentifier{2, 5, 4, 3}
	twice := pkix.Name{ExtraNames: []pkix.AttributeTypeAndValue{{Type: commonName, Value: "Users"}, {Type: commonName, Value: "ann"}}}
	expired := template(subject)
	expired.NotAfter = time.Now().Add(-time.Minute)
	stolen := p.authority.issueVersion1(template(subject), key)
	stolen.PrivateKey = curveKey(elliptic.P256())
	for _, f := range []form{
		{name: "P-521", certificate: p.authority.issue(template(subject), curveKey(elliptic.P521())), want: "ann, dev"},
		{name: "two common names", certificate: p.authority.issue(template(twice), key), want: "ann"},
		{name: "version 1", certificate: p.authority.issueVersion1(template(subject), key), want: "ann, dev"},
		{name: "version 1, RSA", certificate: p.authority.issueVersion1(template(subject), p.key.private), want: "ann, dev"},
		{name: "version 1, expired", certificate: p.authority.issueVersion1(expired, key), want: refused},
		{name: "version 1, another authority of that name", certificate: newAuthority().issueVersion1(template(subject), key), want: refused},
		{name: "version 1, without its key", certificate: stolen, want: "closed"},
	} {
		name := f.name
		for _, f.tlsVersion = range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			f.name = "certificate, " + tls.VersionName(f.tlsVersion) + ": " + name
			all = append(all, f)
		}
	}
	return all
}
