// The logins of the public client "hanse". They demand PKCE, and a refresh token that is used twice ends its login.
//
// The stand-in has no pages. /authorize logs in the user that its parameter "user" names, or carol; "nobody" is refused, and
// "replayed" gets a token with another nonce. A device code is carol's from its second poll on. /refreshes counts the refreshes.
// After /outage?on=1 the token endpoint responds with 503, until /outage.

package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"
)

type login struct {
	user, scope, nonce, challenge, redirect string
	// The one code or refresh token that counts; empty after the login's end.
	current string
	polled  bool
}

type logins struct {
	sync.Mutex
	key       *ecdsa.PrivateKey
	bySecret  map[string]*login
	refreshes int
	outage    bool
}

// serveLogins registers the endpoints, and returns the public key of their tokens.
func serveLogins() object {
	all := &logins{key: must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), bySecret: map[string]*login{}}
	handle := func(pattern string, respond func(http.ResponseWriter, *http.Request) any) {
		http.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			all.Lock()
			defer all.Unlock()
			json.NewEncoder(w).Encode(respond(w, r))
		})
	}
	handle("GET /authorize", all.authorize)
	handle("POST /token", all.token)
	handle("POST /device", func(_ http.ResponseWriter, r *http.Request) any {
		code := all.secret(begin(r, "carol"))
		return object{"device_code": code, "user_code": "WDJB-MJHT", "verification_uri": "https://" + r.Host, "expires_in": 600, "interval": 1}
	})
	handle("POST /revoke", func(w http.ResponseWriter, r *http.Request) any {
		own := all.bySecret[r.PostFormValue("token")]
		if own == nil {
			return refuse(w, "invalid_request")
		}
		own.current = ""
		return nil
	})
	handle("GET /refreshes", func(http.ResponseWriter, *http.Request) any { return all.refreshes })
	handle("GET /outage", func(_ http.ResponseWriter, r *http.Request) any {
		all.outage = r.FormValue("on") != ""
		return nil
	})
	key := publicHalf(all.key)
	key["kid"] = "login"
	return key
}

func begin(r *http.Request, user string) *login {
	own := &login{user: user, scope: r.FormValue("scope"), nonce: r.FormValue("nonce"), redirect: r.FormValue("redirect_uri")}
	if r.FormValue("code_challenge_method") == "S256" {
		own.challenge = r.FormValue("code_challenge")
	}
	return own
}

func refuse(w http.ResponseWriter, code string) any {
	w.WriteHeader(http.StatusBadRequest)
	return object{"error": code}
}

// secret replaces the code or the refresh token of a login.
func (all *logins) secret(own *login) string {
	own.current = rand.Text()
	all.bySecret[own.current] = own
	return own.current
}

func (all *logins) authorize(w http.ResponseWriter, r *http.Request) any {
	own := begin(r, r.FormValue("user"))
	if r.FormValue("client_id") != "hanse" || r.FormValue("response_type") != "code" || !strings.HasPrefix(own.redirect, "http://127.0.0.1:") {
		return refuse(w, "invalid_request")
	}
	back := url.Values{"state": {r.FormValue("state")}, "code": {all.secret(own)}}
	switch own.user {
	case "":
		own.user = "carol"
	case "nobody":
		back = url.Values{"state": back["state"], "error": {"access_denied"}}
	case "replayed":
		own.nonce = "other"
	}
	http.Redirect(w, r, own.redirect+"?"+back.Encode(), http.StatusFound)
	return nil
}

func (all *logins) token(w http.ResponseWriter, r *http.Request) any {
	if all.outage {
		w.WriteHeader(http.StatusServiceUnavailable)
		return nil
	}
	grant := r.PostFormValue("grant_type")
	fields := map[string]string{"authorization_code": "code", "refresh_token": "refresh_token", "urn:ietf:params:oauth:grant-type:device_code": "device_code"}
	secret := r.PostFormValue(fields[grant])
	own, proof := all.bySecret[secret], sha256.Sum256([]byte(r.PostFormValue("code_verifier")))
	switch {
	case own == nil || r.PostFormValue("client_id") != "hanse":
		return refuse(w, "invalid_grant")
	case own.current != secret:
		own.current = ""
		return refuse(w, "invalid_grant")
	case grant == "refresh_token":
		all.refreshes++
		own.nonce = ""
		// Gives other processes the time to send the same token.
		time.Sleep(300 * time.Millisecond)
	case encode(proof[:]) != own.challenge || r.PostFormValue("redirect_uri") != own.redirect:
		return refuse(w, "invalid_grant")
	case fields[grant] == "device_code" && !own.polled:
		own.polled = true
		return refuse(w, "authorization_pending")
	}
	now := time.Now().Unix()
	claims := object{"iss": "https://" + r.Host, "aud": "hanse", "sub": own.user, "iat": now, "exp": now + 3600, "nonce": own.nonce}
	if strings.Contains(own.scope, "email") {
		claims["email"], claims["email_verified"] = own.user+"@example.com", own.user != "unverified"
	}
	message := encode([]byte(`{"alg":"ES256","kid":"login"}`)) + "." + encode(must(json.Marshal(claims)))
	digest := sha256.Sum256([]byte(message))
	return object{"token_type": "Bearer", "id_token": message + "." + encode(signDigest(all.key, digest[:])), "refresh_token": all.secret(own)}
}
