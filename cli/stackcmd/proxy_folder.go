package stackcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"skep/cli/output"
	"skep/examples/https"
	"skep/internal/sys/escape"
)

const (
	proxyFile, proxyOverride = "compose.yaml", "compose.override.yaml"
	// proxyProposal takes the place of a proxyFile that the user has edited.
	proxyProposal = proxyFile + ".new"
)

// plainURL matches the URLs that need no quoting in a Compose file.
var plainURL = regexp.MustCompile(`^https://[\w.:/%~@=?&+\[\]-]+$`)

// proxyFolder is the folder of 'proxy init'.
type proxyFolder struct {
	path string
	// options are those of its file, with the flags added.
	options https.Options
	// previous is its file as it was found, or nil. edited is set if no options give that file.
	previous []byte
	edited   bool
	// isNew is set if write has created the folder.
	isNew    bool
	tunnelID string
	// replaced has the tokens whose files write has changed.
	replaced []*proxyToken
}

// openProxyFolder reads a folder, which need not exist. The file keeps $ACME_SERVER, so that a later deploy without the
// variable keeps the authority.
func openProxyFolder(path string, flags proxyFlags) (*proxyFolder, error) {
	f := &proxyFolder{path: path}
	previous, err := os.ReadFile(f.pathOf(proxyFile))
	if err == nil {
		options, unedited := https.OptionsOf(string(previous))
		f.previous, f.options, f.edited = previous, options, !unedited
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	server := os.Getenv("ACME_SERVER")
	if server != "" && !plainURL.MatchString(server) {
		return nil, fmt.Errorf("ACME_SERVER is %q: set it to a URL such as https://ca.example.com/directory, or unset it", server)
	}
	f.options.ACMEServer = cmp.Or(server, f.options.ACMEServer)
	f.options.Tunnel = f.options.Tunnel || flags.tunnel != ""
	changesProvider := flags.dns != "" && f.options.DNS != "" && flags.dns != f.options.DNS
	if changesProvider { // the next one would be sent the token
		return nil, fmt.Errorf("%s names the DNS provider %s: to change that, edit the file and its token, and run 'swarmctl up' there",
			f.pathOf(proxyFile), f.options.DNS)
	}
	f.options.DNS = cmp.Or(flags.dns, f.options.DNS)
	return f, nil
}

func (f *proxyFolder) pathOf(name string) string { return filepath.Join(f.path, name) }

func (f *proxyFolder) hasFile() bool { return f.previous != nil }

func (f *proxyFolder) composeFiles() []string {
	files := []string{f.pathOf(proxyFile)}
	if _, err := os.Stat(f.pathOf(proxyOverride)); err == nil {
		files = append(files, f.pathOf(proxyOverride))
	}
	return files
}

// write writes the Compose file, and the new tokens. It never replaces a file that the user has edited.
func (f *proxyFolder) write(c *output.Console, flags proxyFlags) error {
	files, _ := fs.Glob(os.DirFS(f.path), "*compose*.y*ml") // the pattern is valid
	for _, name := range files {
		isOwn := name == proxyOverride || name == proxyFile && (!f.edited || flags.addsFeature())
		if !isOwn {
			return fmt.Errorf("%s exists: name another folder, or run 'swarmctl up' there if that is your proxy", f.pathOf(name))
		}
	}
	tokens, err := f.newTokens(c, flags)
	if err != nil {
		return fmt.Errorf("%w\nNothing was changed", err)
	}
	_, err = os.Stat(f.path)
	f.isNew = errors.Is(err, fs.ErrNotExist)
	if err := os.MkdirAll(f.path, 0o755); err != nil {
		return err
	}
	for name, token := range tokens {
		if err := os.WriteFile(f.pathOf(name), []byte(token+"\n"), 0o600); err != nil {
			return err
		}
		fmt.Fprintf(c.Err, "Saved the token as %s.\n", escape.Argument(f.pathOf(name)))
	}
	if !f.edited {
		return os.WriteFile(f.pathOf(proxyFile), []byte(f.options.File()), 0o644)
	}
	if err := os.WriteFile(f.pathOf(proxyProposal), []byte(f.options.File()), 0o644); err != nil {
		return err
	}
	return fmt.Errorf("%s is edited or from another release, so the new file is %s, and nothing was deployed\n"+
		"Copy your changes into it, rename it to %s, and run 'swarmctl up' in the folder %s",
		f.pathOf(proxyFile), f.pathOf(proxyProposal), proxyFile, escape.Argument(f.path))
}

// restore takes back the Compose file and the replaced tokens. First tokens stay, so that the next attempt need not ask for them.
func (f *proxyFolder) restore(c *output.Console) error {
	for _, t := range f.replaced {
		if t.saved == "" {
			continue
		}
		if err := os.WriteFile(f.pathOf(t.file), []byte(t.saved+"\n"), 0o600); err != nil {
			return err
		}
		fmt.Fprintf(c.Err, "The earlier token is back in %s. Enter the new one again at the next attempt.\n", escape.Argument(f.pathOf(t.file)))
	}
	if f.hasFile() {
		return os.WriteFile(f.pathOf(proxyFile), f.previous, 0o644)
	}
	if err := os.Remove(f.pathOf(proxyFile)); err != nil {
		return err
	}
	if left, err := os.ReadDir(f.path); err != nil || !f.isNew || len(left) > 0 {
		return err
	}
	return os.Remove(f.path)
}
