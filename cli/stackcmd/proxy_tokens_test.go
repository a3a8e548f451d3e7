package stackcmd

import (
	"encoding/base64"
	"errors"
	"io"
	"maps"
	"os"
	"strings"
	"testing"

	"skep/cli/command"
	"skep/cli/output"
	"skep/examples/https"
)

func TestNewTokens(t *testing.T) {
	t.Parallel()
	tunnelToken := func(account string) string {
		return base64.StdEncoding.EncodeToString([]byte(`{"a":"` + account + `","s":"c2VjcmV0","t":"00000000-0000-4000-8000-000000000001"}`))
	}
	const oldDNS, dns = "old-0123456789_abcdefgh", "new-0123456789_abcdefgh"
	oldTunnel, tunnel := tunnelToken("old"), tunnelToken("ab")
	forTunnel, forDNS, forBoth := proxyFlags{tunnel: "cloudflare"}, proxyFlags{dns: "desec"}, proxyFlags{tunnel: "cloudflare", dns: "desec"}
	newTunnel, newDNS := map[string]string{https.TunnelTokenFile: tunnel}, map[string]string{https.DNSTokenFile: dns}
	for _, c := range []struct {
		flags   proxyFlags
		in      string
		want    map[string]string
		refusal string
	}{
		{flags: forBoth},
		{flags: forBoth, in: "\n \n"},
		{flags: forBoth, in: oldTunnel + "\n" + oldDNS},
		{flags: forTunnel, in: tunnel, want: newTunnel},
		{flags: forTunnel, in: "\ncloudflared service install " + tunnel + "\r\n", want: newTunnel},
		{flags: forTunnel, in: "TUNNEL_TOKEN='" + tunnel + "'", want: newTunnel},
		{flags: forTunnel, in: "cloudflared tunnel run --token=" + tunnel, want: newTunnel},
		{in: tunnel, want: newTunnel},
		{flags: forBoth, in: tunnel, want: newTunnel},
		{flags: forBoth, in: dns, want: newDNS},
		{flags: forBoth, in: dns + "\n" + tunnel, want: map[string]string{https.TunnelTokenFile: tunnel, https.DNSTokenFile: dns}},
		{flags: forDNS, in: `"` + dns + `"`, want: newDNS},
		{flags: forDNS, in: "DESEC_TOKEN=" + dns, want: newDNS},
		{flags: forDNS, in: `export DESEC_TOKEN="` + dns + `"`, want: newDNS},
		{flags: forDNS, in: tunnel, refusal: "that is the token of a tunnel"},
		{flags: forDNS, in: "DESEC_TOKEN=", refusal: "not the API token"},
		{flags: forDNS, in: "cd /home/someone/projects/shop", refusal: "not the API token"},
		{flags: forTunnel, in: dns, refusal: "not the token of a tunnel"},
		{flags: forBoth, in: tunnel[:40], refusal: "not the token of a tunnel"},
		{flags: forBoth, in: tunnel[1:] + "\n" + dns, refusal: "two lines"},
	} {
		folder := &proxyFolder{path: t.TempDir(), options: https.Options{Tunnel: true, DNS: "desec"}}
		for file, token := range map[string]string{https.TunnelTokenFile: oldTunnel, https.DNSTokenFile: oldDNS} {
			if err := os.WriteFile(folder.pathOf(file), []byte(token+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		a := command.NewApp(output.Streams{In: strings.NewReader(c.in), Out: io.Discard, Err: io.Discard}, &command.Connection{})
		got, err := folder.newTokens(a.Console, c.flags)
		if !maps.Equal(got, c.want) || (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%+v: got %v, %v", c, got, err)
		}
	}
}

func TestTunnelAdviceNeedsAFailureOfTheTunnel(t *testing.T) {
	t.Parallel()
	for failure, want := range map[string]bool{
		"service proxy_cloudflared failed to converge":                             true,
		"service reverse-proxy_cloudflared failed to converge":                     false,
		"service proxy_traefik failed to converge\nNot started: proxy_cloudflared": false,
	} {
		if got := tunnelAdvice(failure); strings.Contains(got, https.TunnelTokenFile) != want {
			t.Errorf("%q: got %q", failure, got)
		}
	}
}

func TestSavedTokenSurvivesAPipeAndARefusal(t *testing.T) {
	t.Parallel()
	const saved, next = "old-0123456789_abcdefgh\n", "new-0123456789_abcdefgh\n"
	openPipe, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = errors.Join(openPipe.Close(), writer.Close()) })
	if _, err := writer.WriteString("swarmctl up -f docker-compose.prod.yml\n"); err != nil {
		t.Fatal(err)
	}
	for in, written := range map[io.Reader]string{openPipe: saved, strings.NewReader(next): next} {
		folder := &proxyFolder{path: t.TempDir(), options: https.Options{DNS: "desec"}}
		path := folder.pathOf(https.DNSTokenFile)
		expect := func(err error, want string) {
			t.Helper()
			if got, _ := os.ReadFile(path); err != nil || string(got) != want {
				t.Errorf("%T: got %q, %v, want %q", in, got, err, want)
			}
		}
		expect(os.WriteFile(path, []byte(saved), 0o600), saved)
		a := command.NewApp(output.Streams{In: in, Out: io.Discard, Err: io.Discard}, &command.Connection{})
		expect(folder.write(a.Console, proxyFlags{dns: "desec"}), written)
		expect(folder.restore(a.Console), saved)
	}
}

func TestPipeWithBothTokensAddsTheMissingOne(t *testing.T) {
	t.Parallel()
	const dns = "new-0123456789_abcdefgh"
	tunnel := base64.StdEncoding.EncodeToString([]byte(`{"a":"ab","s":"c2VjcmV0","t":"00000000-0000-4000-8000-000000000001"}`))
	folder := &proxyFolder{path: t.TempDir(), options: https.Options{Tunnel: true, DNS: "desec"}}
	pipe, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = errors.Join(pipe.Close(), writer.Close()) })
	_, err = writer.WriteString(tunnel + "\n" + dns + "\n")
	if err := errors.Join(err, os.WriteFile(folder.pathOf(https.TunnelTokenFile), []byte(tunnel+"\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	a := command.NewApp(output.Streams{In: pipe, Out: io.Discard, Err: io.Discard}, &command.Connection{})
	got, err := folder.newTokens(a.Console, proxyFlags{tunnel: "cloudflare", dns: "desec"})
	if want := map[string]string{https.DNSTokenFile: dns}; err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

func TestBadLineIsNotSkippedAsAnIgnoredToken(t *testing.T) {
	t.Parallel()
	const dns = "old-0123456789_abcdefgh"
	for input, want := range map[string]string{"mistyped\n": "mistyped", dns + "\n" + dns + "2\n": dns + "2"} {
		tunnel := &proxyToken{file: https.TunnelTokenFile}
		a := command.NewApp(output.Streams{In: strings.NewReader(input), Out: io.Discard, Err: io.Discard}, &command.Connection{})
		err := readTokenLines(a.Console, []*proxyToken{tunnel}, []*proxyToken{{file: https.DNSTokenFile}})
		if err != nil || tunnel.entered != want {
			t.Errorf("%q: got %q, %v, want %q", input, tunnel.entered, err, want)
		}
	}
}
