package cli

import (
	"bytes"
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/cli/command"
	"skep/cli/output"
	"skep/examples/https"
)

const (
	testTunnelID = "00000000-0000-4000-8000-000000000001"
	testDNSToken = "dns-secret-0123456789"
)

func testTunnelToken() string {
	return base64.StdEncoding.EncodeToString([]byte(`{"a": "account", "s": "c2VjcmV0", "t": "` + testTunnelID + `"}`))
}

// initProxy runs 'proxy init' with standard input, in a folder whose override file suits machines without an engine.
func (s *stackSwarm) initProxy(in string, flags ...string) result {
	override := "services:\n  traefik: {image: '127.0.0.1:1/traefik:v3', volumes: !reset [], deploy: !reset null}\n"
	file, _ := os.ReadFile(filepath.Join(s.dir, "compose.yaml"))
	if strings.Contains(string(file)+strings.Join(flags, " "), "--tunnel") {
		override += "  cloudflared: {image: '127.0.0.1:1/cloudflared'}\n"
	}
	s.write("compose.override.yaml", override)
	var out, errs bytes.Buffer
	a := command.NewApp(output.Streams{In: strings.NewReader(in), Out: &out, Err: &errs}, &command.Connection{GRPC: s.Machine(s.via).Socket()})
	status := run(s.t.Context(), a, append([]string{"proxy", "init", s.dir}, flags...))
	return result{status, out.String(), errs.String()}
}

func (s *stackSwarm) expectFile(name, want string) {
	s.t.Helper()
	if got, _ := os.ReadFile(filepath.Join(s.dir, name)); string(got) != want {
		s.t.Errorf("%s has %q, want %q", name, got, want)
	}
}

func TestProxyInitNeedsValidTokens(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		for _, c := range []struct{ in, flags, want string }{
			{"", "--tunnel ngrok", "choose cloudflare"},
			{"", "--dns a}b", "invalid --dns"},
			{"", "--tunnel cloudflare", "the tunnel's token is missing"},
			{"an-api-token", "--tunnel cloudflare", "not the token of a tunnel"},
			{testTunnelToken(), "--tunnel cloudflare --dns duckdns", "the API token for DNS at duckdns is missing"},
			{"", "--dns route53", "dns.env"},
		} {
			if r := s.initProxy(c.in, strings.Fields(c.flags)...); r.status == command.ExitOK || !strings.Contains(r.errs, c.want) {
				s.t.Errorf("%+v: got %+v", c, r)
			}
			s.expectFile("compose.yaml", "")
			s.expectFile(https.TunnelTokenFile, "")
		}
	})
}

func TestProxyInitKeepsAnEditedFile(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		edited := https.Proxy() + "# mine\n"
		s.write("compose.yaml", edited)
		r := s.initProxy("cloudflared service install "+testTunnelToken()+"\n"+testDNSToken+"\n", "--tunnel", "cloudflare", "--dns", "cloudflare")
		r.expect(s.t, 1, "compose.yaml.new", "nothing was deployed")
		s.expectFile("compose.yaml", edited)
		s.expectFile("compose.yaml.new", https.Options{Tunnel: true, DNS: "cloudflare"}.File())
		s.expectFile(https.TunnelTokenFile, testTunnelToken()+"\n")
		s.expectFile(https.DNSTokenFile, testDNSToken+"\n")
		if info, err := os.Stat(filepath.Join(s.dir, https.TunnelTokenFile)); err != nil || info.Mode().Perm() != 0o600 {
			s.t.Errorf("got %v, %v", info, err)
		}
	})
}

func TestTunnelForDeployedSitesIsALoss(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.initProxy("").expect(s.t, command.ExitOK)
		s.deploy(`services:
  web: {image: a, x-skep: {site: shop.test, port: 80}}
  own: {image: a, networks: [proxy], labels: [traefik.enable=true, "traefik.http.routers.own.rule=Host(\"own.test\")", traefik.http.services.own.loadbalancer.server.port=80]}
networks: {proxy: {external: true}}`, "--compose")

		r := s.initProxy(testTunnelToken(), "--tunnel", "cloudflare")
		r.expect(s.t, 1, "would open shop.test to the internet, and replace its host ports 80, 443", "Nothing was changed", `--accept-loss "proxy_traefik:tunnel"`)
		s.expectFile("compose.yaml", https.Proxy())

		r = s.initProxy("", "--tunnel", "cloudflare", "--accept-loss", "proxy_traefik:tunnel")
		r.expect(s.t, command.ExitOK, "http://traefik:8081", testTunnelID+".cfargotunnel.com")
		s.expectTaskCount("proxy_cloudflared", 1)

		// The sites are public already, also while the proxy is stopped.
		s.ctl("stack", "stop", "proxy").expect(s.t, command.ExitOK)
		s.initProxy(testDNSToken, "--tunnel", "cloudflare", "--dns", "desec").expect(s.t, command.ExitOK)
		s.initProxy("", "--dns", "duckdns").expect(s.t, 1, "names the DNS provider desec")

		s.write("plain.yml", strings.Replace(https.Proxy(), "- /var/run/docker.sock:/var/run/docker.sock", "", 1))
		r = s.ctl("stack", "plan", "--compose", "--resolve-image", "never", "-c", filepath.Join(s.dir, "plain.yml"))
		r.expect(s.t, 2, "no longer serves shop.test through a tunnel")
	})
}

func TestProxyInitDeploysANewToken(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.initProxy(testTunnelToken()+"\n"+testDNSToken, "--tunnel", "cloudflare", "--dns", "desec").expect(s.t, command.ExitOK)
		s.initProxy("", "--tunnel", "cloudflare", "--dns", "desec").expect(s.t, command.ExitOK, "Nothing to change")

		next := base64.StdEncoding.EncodeToString([]byte(`{"s": "bmV4dA==", "t": "` + testTunnelID + `"}`))
		s.initProxy(next, "--tunnel", "cloudflare").expect(s.t, command.ExitOK, "Updated service proxy_cloudflared")
		s.expectFile(https.TunnelTokenFile, next+"\n")
		s.initProxy(testDNSToken+"2", "--dns", "desec").expect(s.t, command.ExitOK, "Updated service proxy_traefik")
		s.expectFile(https.DNSTokenFile, testDNSToken+"2\n")
	})
}

func TestProxyInitJoinsAnOverlayThatExists(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		if r := s.ctl("network", "create", "--attachable", "proxy"); r.status != command.ExitOK {
			s.t.Fatalf("got %+v", r)
		}
		if r := s.initProxy(""); r.status != command.ExitOK {
			s.t.Errorf("got %+v", r)
		}
		s.expectFile("compose.yaml", https.Options{ExternalNetwork: true, ACMEServer: os.Getenv("ACME_SERVER")}.File())
	})
}
