package ca

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"skep/api"
	"skep/model"
)

const (
	externalTimeout     = 5 * time.Second
	maxExternalResponse = 256 << 10
	// crossSignProfile is the profile with which an external CA signs CAs.
	crossSignProfile = "CA"
	maxExternalText  = 500 // bytes of a CA's error message to keep
)

// External is a client for external CAs that use the CFSSL protocol. It authenticates with
// the node's certificate and is safe for concurrent use.
type External struct {
	// Identity is the manager's. Required.
	Identity *Identity
	// Dial makes connections; nil is TCP.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// ExternalURLs returns, in order, the URLs of the CAs that sign for the PEM certificate
// root. own means that root is the swarm's current root, the default for entries without a
// CaCert.
func ExternalURLs(cas []*api.ExternalCA, root []byte, own bool) []string {
	var urls []string
	for _, c := range cas {
		if c.GetProtocol() == api.ExternalCA_CFSSL && (len(c.GetCaCert()) == 0 && own || SameCertificate(c.GetCaCert(), root)) {
			urls = append(urls, c.GetUrl())
		}
	}
	return urls
}

// CheckExternalURL returns an Invalid error unless text is an https URL.
func CheckExternalURL(text string) error {
	u, err := url.Parse(text)
	switch {
	case err != nil:
		return model.Errorf(model.Invalid, "external CA: invalid URL %.200q: use https://host:port/path", text)
	case u.Scheme != "https" || u.Host == "":
		return model.Errorf(model.Invalid, "external CA: the URL %.200q must begin with https:// and a host", text)
	}
	return nil
}

// Probe checks that an external CA is reachable and that its TLS certificate chains to one
// of roots or to the swarm's root.
func (e *External) Probe(ctx context.Context, text string, roots ...*Root) error {
	if err := CheckExternalURL(text); err != nil {
		return err
	}
	u, err := url.Parse(text)
	if err != nil {
		return model.Errorf(model.Invalid, "external CA: %w", err)
	}
	addr := u.Host
	if u.Port() == "" {
		addr = net.JoinHostPort(u.Hostname(), "443")
	}
	ctx, cancel := context.WithTimeout(ctx, externalTimeout)
	defer cancel()
	conn, err := e.dial(ctx, "tcp", addr)
	if err != nil {
		return model.Errorf(model.Unavailable, "external CA %s: %w", text, err)
	}
	defer conn.Close()
	config := e.config(roots)
	config.ServerName = u.Hostname()
	if err := tls.Client(conn, config).HandshakeContext(ctx); err != nil {
		return model.Errorf(model.Unavailable, "external CA %s: %w", text, err)
	}
	return nil
}

// Sign requests a PEM certificate from the CAs at urls, in order, and verifies its key,
// subject and issuer. Invalid errors are permanent; others may be retried.
func (e *External) Sign(ctx context.Context, urls []string, root *Root, request []byte, subject Subject) ([]byte, error) {
	ou := OU(subject.Role)
	hosts := []string{ou, subject.NodeID}
	if subject.Role == api.NodeRole_MANAGER {
		hosts = append(hosts, CAName)
	}
	return e.tryURLs(ctx, urls, []*Root{root}, signRequest{
		Hosts: hosts, Request: string(request),
		Subject: &signSubject{CN: subject.NodeID, Names: []signName{{O: subject.Org, OU: ou}}},
	}, func(chain []byte) error {
		if err := checkSigned(chain, root, request, subject, e.Identity.now()); err != nil {
			return model.Errorf(model.Invalid, "the certificate does not match the request: %w", err)
		}
		return nil
	})
}

// CrossSign asks the CAs at urls, which sign for old, to issue next as an intermediate.
// nextKeyPEM signs the CSR.
func (e *External) CrossSign(ctx context.Context, urls []string, old, next *Root, nextKeyPEM []byte) ([]byte, error) {
	request, err := rootRequest(next, nextKeyPEM)
	if err != nil {
		return nil, err
	}
	name := next.certs[0].Subject
	subject := &signSubject{CN: name.CommonName, Names: []signName{{O: strings.Join(name.Organization, ","), OU: strings.Join(name.OrganizationalUnit, ",")}}}
	return e.tryURLs(ctx, urls, []*Root{old, next}, signRequest{Hosts: []string{}, Request: string(request), Subject: subject, Profile: crossSignProfile},
		func(chain []byte) error { return CheckIntermediate(chain, old, next, e.Identity.now()) })
}

// The subset of the CFSSL API that Skep uses.
type (
	signRequest struct {
		Hosts   []string     `json:"hosts"`
		Request string       `json:"certificate_request"`
		Subject *signSubject `json:"subject,omitempty"`
		Profile string       `json:"profile"`
		Label   string       `json:"label"`
	}
	signSubject struct {
		CN    string     `json:"CN"`
		Names []signName `json:"names"`
	}
	signName struct {
		O  string `json:"O,omitempty"`
		OU string `json:"OU,omitempty"`
	}
	signResponse struct {
		Success bool `json:"success"`
		Result  *struct {
			Certificate string `json:"certificate"`
		} `json:"result"`
		Errors []struct {
			Code    int    `json:"code"`
			Message string `json:"message"`
		} `json:"errors"`
	}
)

// tryURLs sends a request to each URL until one returns a certificate that passes verify. The
// error is Invalid only if every CA failed permanently.
func (e *External) tryURLs(ctx context.Context, urls []string, roots []*Root, r signRequest, verify func(chain []byte) error) ([]byte, error) {
	if len(urls) == 0 {
		return nil, model.Errorf(model.Precondition, "external CA: none is configured for this root: set ca_config.external_cas")
	}
	body, err := json.Marshal(r)
	if err != nil {
		return nil, model.Errorf(model.Internal, "external CA: %w", err)
	}
	var errs []error
	kind := model.Invalid
	for _, u := range urls {
		chain, err := e.post(ctx, u, roots, body)
		if err == nil {
			err = verify(chain)
		}
		if err == nil {
			return chain, nil
		}
		if model.KindOf(err) != model.Invalid {
			kind = model.Unavailable
		}
		errs = append(errs, fmt.Errorf("external CA %.200s: %w", u, err))
	}
	return nil, model.Errorf(kind, "%w", errors.Join(errs...))
}

func (e *External) post(ctx context.Context, to string, roots []*Root, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, externalTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, to, bytes.NewReader(body))
	if err != nil {
		return nil, model.Errorf(model.Invalid, "%w", err)
	}
	req.Header.Set("Content-Type", "application/json")
	transport := &http.Transport{DialContext: e.dial, TLSClientConfig: e.config(roots), DisableKeepAlives: true}
	defer transport.CloseIdleConnections()
	resp, err := (&http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}).Do(req)
	if err != nil {
		return nil, model.Errorf(model.Unavailable, "%w", err)
	}
	response, err := io.ReadAll(io.LimitReader(resp.Body, maxExternalResponse+1))
	if err = errors.Join(err, resp.Body.Close()); err != nil {
		return nil, model.Errorf(model.Unavailable, "read response: %w", err)
	}
	return parseResponse(resp.StatusCode, response)
}

// parseResponse returns the PEM certificate in a CFSSL response. The error is Invalid if
// the CA rejected the request.
func parseResponse(code int, text []byte) ([]byte, error) {
	if len(text) > maxExternalResponse {
		return nil, model.Errorf(model.Unavailable, "response is larger than %d bytes", maxExternalResponse)
	}
	var response signResponse
	err := json.Unmarshal(text, &response)
	switch {
	case err == nil && !response.Success && len(response.Errors) > 0:
		// CFSSL reports its own failures in the same form as rejections.
		kind := model.Invalid
		if code >= http.StatusInternalServerError || code == http.StatusTooManyRequests || code == http.StatusRequestTimeout {
			kind = model.Unavailable
		}
		return nil, model.Errorf(kind, "request refused: %.*s (code %d)", maxExternalText, response.Errors[0].Message, response.Errors[0].Code)
	case code != http.StatusOK:
		return nil, model.Errorf(model.Unavailable, "unexpected HTTP status %d", code)
	case err != nil:
		return nil, model.Errorf(model.Unavailable, "response is not valid CFSSL JSON: %w", err)
	case !response.Success:
		return nil, model.Errorf(model.Invalid, "request refused without a reason")
	case response.Result == nil || response.Result.Certificate == "":
		return nil, model.Errorf(model.Unavailable, "response contains no certificate")
	}
	return []byte(response.Result.Certificate), nil
}

// config returns a TLS configuration that trusts roots and the node's own root.
func (e *External) config(roots []*Root) *tls.Config {
	s := e.Identity.state.Load()
	pool := x509.NewCertPool()
	for _, r := range append([]*Root{s.root}, roots...) {
		for _, cert := range r.certs {
			pool.AddCert(cert)
		}
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS12, Time: e.Identity.now, RootCAs: pool,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &s.cert.pair, nil },
	}
}

func (e *External) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if e.Dial != nil {
		return e.Dial(ctx, network, addr)
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

// checkSigned verifies that chain matches the request's key and subject, leads to root and
// is valid at now.
func checkSigned(chain []byte, root *Root, request []byte, subject Subject, now time.Time) error {
	same, leaf, err := RequestedBy(request, chain)
	if err != nil {
		return err
	} else if !same {
		return model.Errorf(model.Invalid, "it is for another key")
	}
	name := leaf.Subject
	if name.CommonName != subject.NodeID || len(name.Organization) != 1 || name.Organization[0] != subject.Org ||
		len(name.OrganizationalUnit) != 1 || name.OrganizationalUnit[0] != OU(subject.Role) {
		return model.Errorf(model.Invalid, "its subject is %.200q, want CN %s, O %s, OU %s", name, subject.NodeID, subject.Org, OU(subject.Role))
	}
	if leaf.IsCA {
		return model.Errorf(model.Invalid, "it is a CA certificate")
	}
	intermediates := x509.NewCertPool()
	_, rest := pem.Decode(chain)
	intermediates.AppendCertsFromPEM(rest)
	_, err = leaf.Verify(x509.VerifyOptions{Roots: root.pool, Intermediates: intermediates, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	return err
}
