package stackcmd

import (
	"bufio"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/term"

	"skep/cli/output"
	"skep/examples/https"
	"skep/internal/sys/escape"
)

// tunnelTokenStart is how the token of a tunnel begins, because it is a JSON object in Base64.
const tunnelTokenStart = "eyJ"

var (
	tunnelIDForm = regexp.MustCompile(`^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$`)
	// dnsTokenForm is narrow, so that stray input, such as the next line of a script, does not replace a working token.
	dnsTokenForm = regexp.MustCompile(`^[\w.-]{20,}$`)
	// assignment matches a variable or an option with its value. The padding of Base64 is no value.
	assignment = regexp.MustCompile(`^[\w-]+=([^=].*)$`)
)

// proxyToken is a token that the proxy's options need.
type proxyToken struct {
	file, what string
	// replaceable is set if the command takes a new token although the folder has one.
	replaceable bool
	// saved is the text of the file, and entered is the user's cleaned token. Either may be empty.
	saved, entered string
}

// newTokens reads the tokens that the options need, and returns by file name those that differ from the folder's.
func (f *proxyFolder) newTokens(c *output.Console, flags proxyFlags) (map[string]string, error) {
	if f.options.DNS != "" && f.options.DNSTokenVariable() == "" {
		if _, err := os.Stat(f.pathOf(https.DNSEnvFile)); err != nil {
			return nil, fmt.Errorf("write the variables that Traefik's manual lists for the DNS provider %s into %s, as lines of NAME=value, "+
				"and run this command again", f.options.DNS, f.pathOf(https.DNSEnvFile))
		}
	}
	tokens := f.neededTokens(flags)
	var wanted, ignored []*proxyToken
	// A pipe may stay open, or hold the rest of a script.
	mayReplace := !isPipe(c.In)
	for _, t := range tokens {
		saved, err := os.ReadFile(f.pathOf(t.file))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		t.saved = strings.TrimSpace(string(saved))
		if t.saved == "" || t.replaceable && mayReplace {
			wanted = append(wanted, t)
		} else if t.replaceable {
			ignored = append(ignored, t)
		}
	}
	if err := enterTokens(c, wanted, ignored); err != nil {
		return nil, err
	}
	changed := map[string]string{}
	for _, t := range tokens {
		if t.entered == "" && t.saved != "" {
			fmt.Fprintf(c.Err, "Keeping %s in %s. To replace it, edit that file and run 'swarmctl up' in its folder.\n", t.what, escape.Argument(f.pathOf(t.file)))
		}
		token := cmp.Or(t.entered, cleanToken(t.saved))
		if err := f.checkToken(t, token); err != nil {
			return nil, err
		}
		if t.file == https.TunnelTokenFile {
			f.tunnelID = tunnelIDOf(token)
		}
		if token != t.saved {
			changed[t.file] = token
			f.replaced = append(f.replaced, t)
		}
	}
	return changed, nil
}

func isPipe(in io.Reader) bool {
	file, isFile := in.(*os.File)
	if !isFile {
		return false
	}
	info, err := file.Stat()
	return err != nil || info.Mode()&(fs.ModeNamedPipe|fs.ModeSocket) != 0
}

// neededTokens lets a flag replace only its own token. Without flags, the command is about the whole folder.
func (f *proxyFolder) neededTokens(flags proxyFlags) (tokens []*proxyToken) {
	if f.options.Tunnel {
		tokens = append(tokens, &proxyToken{
			file: https.TunnelTokenFile, what: "the tunnel's token", replaceable: flags.tunnel != "" || !flags.addsFeature(),
		})
	}
	if f.options.DNSTokenVariable() != "" {
		tokens = append(tokens, &proxyToken{
			file: https.DNSTokenFile, what: "the API token for DNS at " + f.options.DNS, replaceable: flags.dns != "" || !flags.addsFeature(),
		})
	}
	return tokens
}

func (f *proxyFolder) checkToken(t *proxyToken, token string) error {
	path, isForTunnel := f.pathOf(t.file), t.file == https.TunnelTokenFile
	switch {
	case token == "":
		return fmt.Errorf("%s is missing: enter it at the prompt, pass it on standard input, or save it as %s", t.what, path)
	case isForTunnel && tunnelIDOf(token) == "":
		return fmt.Errorf("that is not the token of a tunnel: copy the text that begins with %s from the tunnel's page at Cloudflare, "+
			"and enter it, or save only that as %s", tunnelTokenStart, path)
	case !isForTunnel && strings.HasPrefix(token, tunnelTokenStart):
		return fmt.Errorf("that is the token of a tunnel, and not %s: create one that may read the zone and edit its records, "+
			"and enter it, or save it as %s", t.what, path)
	case !isForTunnel && !dnsTokenForm.MatchString(token):
		return fmt.Errorf("that is not %s, which has 20 or more letters, digits, dots, hyphens and underscores: "+
			"copy it again, and enter it, or save only that as %s", t.what, path)
	}
	return nil
}

// enterTokens asks for the tokens at a terminal, or else reads them from standard input.
func enterTokens(c *output.Console, tokens, ignored []*proxyToken) error {
	in, isFile := c.In.(*os.File)
	if !isFile || !term.IsTerminal(int(in.Fd())) {
		return readTokenLines(c, tokens, ignored)
	}
	for _, t := range tokens {
		prompt := "Enter " + t.what
		if t.saved != "" {
			prompt += ", or nothing to keep the saved one"
		}
		fmt.Fprintf(c.Err, "%s: ", prompt)
		typed, err := term.ReadPassword(int(in.Fd()))
		fmt.Fprintln(c.Err)
		if err != nil {
			return fmt.Errorf("read %s: %w", t.what, err)
		}
		t.entered = cleanToken(string(typed))
	}
	return nil
}

// readTokenLines reads at most one line for each token. The form of a line tells which token it is, so any may be left out.
// It skips one line for each ignored token, if that has the token's form.
func readTokenLines(c *output.Console, tokens, ignored []*proxyToken) error {
	if len(tokens) == 0 {
		return nil
	}
	fmt.Fprintln(c.Err, "Reading tokens from standard input.") // the input may be a pipe that stays open
	lines := bufio.NewScanner(c.In)
	for left := len(tokens); left > 0 && lines.Scan(); {
		token := cleanToken(lines.Text())
		fits := func(t *proxyToken) bool {
			return (t.file == https.TunnelTokenFile) == strings.HasPrefix(token, tunnelTokenStart)
		}
		if token == "" {
			continue
		}
		hasFormOfToken := tunnelIDOf(token) != "" || dnsTokenForm.MatchString(token)
		if i := slices.IndexFunc(ignored, fits); i >= 0 && hasFormOfToken {
			ignored = slices.Concat(ignored[:i], ignored[i+1:])
			continue
		}
		t := tokens[max(0, slices.IndexFunc(tokens, fits))] // checkToken explains a line that fits none
		if t.entered != "" {
			return fmt.Errorf("two lines of standard input look like %s: pass each token once, and note that only a tunnel's begins with %s",
				t.what, tunnelTokenStart)
		}
		t.entered = token
		left--
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("read tokens from standard input: %w", err)
	}
	return nil
}

// cleanToken returns the token in what a user has pasted: the end of a command, as Cloudflare shows it, or the value of a
// variable, with or without quotes.
func cleanToken(text string) string {
	words := strings.Fields(strings.NewReplacer(`"`, "", "'", "").Replace(text))
	if len(words) == 0 {
		return ""
	}
	return assignment.ReplaceAllString(words[len(words)-1], "$1")
}

// tunnelIDOf returns the ID in the token of a tunnel of Cloudflare, or "" for any other text.
func tunnelIDOf(token string) string {
	content, err := base64.StdEncoding.DecodeString(token)
	if err != nil {
		return ""
	}
	var fields struct {
		Secret []byte `json:"s"`
		ID     string `json:"t"`
	}
	if json.Unmarshal(content, &fields) != nil || len(fields.Secret) == 0 || !tunnelIDForm.MatchString(fields.ID) {
		return ""
	}
	return fields.ID
}
