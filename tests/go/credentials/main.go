// Command credentials shows the same tokens and certificates to kube-apiserver and to Hanse, and compares their answers with the
// right ones in forms.go.
//
// It serves the issuers and the token webhook on loopback, and prints their configuration as one line of JSON. It then reads a list
// of servers from its standard input, prints a table, and fails if an answer is wrong.
package main

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

type object = map[string]any

// A form is one credential, and the answer that it must get: a user with groups, or a status code.
type form struct {
	name, want string
	// The answer of Hanse, where it differs on purpose.
	hanse string
	token string
	// The token fits into no header, and goes into a TokenReview.
	reviewed    bool
	certificate *tls.Certificate
	tlsVersion  uint16
}

type server struct {
	Name, URL string
	// The token of an administrator.
	Admin string
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// ask returns whom the server takes the credential for.
func (s server) ask(f *form) string {
	config := &tls.Config{InsecureSkipVerify: true, MaxVersion: f.tlsVersion}
	if f.certificate != nil {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return f.certificate, nil }
	}
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	resource, bearer, review := "selfsubjectreviews", f.token, object{}
	if f.reviewed {
		resource, bearer, review = "tokenreviews", s.Admin, object{"spec": object{"token": f.token}}
	}
	body := bytes.NewReader(must(json.Marshal(review)))
	request := must(http.NewRequest("POST", s.URL+"/apis/authentication.k8s.io/v1/"+resource, body))
	request.Header.Set("Content-Type", "application/json")
	if bearer != "" {
		request.Header.Set("Authorization", "Bearer "+bearer)
	}
	response, err := client.Do(request)
	if err != nil {
		return "closed"
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusCreated {
		return fmt.Sprint(response.StatusCode)
	}
	type user struct {
		Username string
		Groups   []string
	}
	var answer struct {
		Status struct{ User, UserInfo *user }
	}
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil {
		return err.Error()
	}
	who := cmp.Or(answer.Status.User, answer.Status.UserInfo, &user{})
	groups := slices.DeleteFunc(who.Groups, func(group string) bool { return group == "" || group == "system:authenticated" })
	if len(groups) > 3 {
		groups = []string{fmt.Sprint(len(groups), " groups")}
	}
	return cmp.Or(strings.Join(append([]string{who.Username}, groups...), ", "), "401")
}

func main() {
	p := startProvider()
	all := slices.Concat(p.algorithms(), p.headers(), p.claims(), p.expressions(), p.discovery(), p.distributed(), p.reviews(), p.certificates())
	cluster := object{"server": p.url + "/review", "certificate-authority-data": p.authority.pem()}
	webhook := object{
		"apiVersion": "v1", "kind": "Config", "current-context": "a", "contexts": []object{{"name": "a", "context": object{"cluster": "a"}}},
		"clusters": []object{{"name": "a", "cluster": cluster}},
	}
	json.NewEncoder(os.Stdout).Encode(object{"jwt": p.entries, "webhook": webhook, "clientCA": string(p.authority.pem())})
	var servers []server
	if json.NewDecoder(os.Stdin).Decode(&servers) != nil || len(servers) == 0 {
		os.Exit(2)
	}
	table, wrong := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0), 0
	fmt.Fprint(table, "form")
	for _, s := range servers {
		fmt.Fprint(table, "\t", s.Name)
	}
	for _, f := range all {
		fmt.Fprint(table, "\n", f.name)
		for _, s := range servers {
			want, got := f.want, s.ask(&f)
			if s.Name != "kube-apiserver" {
				want = cmp.Or(f.hanse, f.want)
			}
			// kube-apiserver discovers an issuer in the background, and refuses its tokens until then.
			for try := 0; s.Name == "kube-apiserver" && got == "401" && want != got && try < 30; try++ {
				time.Sleep(500 * time.Millisecond)
				got = s.ask(&f)
			}
			if got != want {
				got, wrong = fmt.Sprintf("%s (WRONG: want %s)", got, want), wrong+1
			}
			fmt.Fprint(table, "\t", got)
		}
	}
	fmt.Fprintf(table, "\n%d forms, %d wrong answers\n", len(all), wrong)
	table.Flush()
	os.Exit(min(wrong, 1))
}
