package stackcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/cli/command"
	"skep/examples/https"
	"skep/internal/sites/site"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/sys/escape"
	"skep/model"
)

const proxyStack, proxyFile, proxyOverride = "proxy", "compose.yaml", "compose.override.yaml"

var (
	acmeSetting = regexp.MustCompile(`\$\{ACME_SERVER:-[^}]*\}`)
	// plainURL matches the URLs that need no quoting in a Compose file.
	plainURL = regexp.MustCompile(`^https://[\w.:/%~@=?&+\[\]-]+$`)
	// portTaken matches Docker's errors for a port that a program or another container has.
	portTaken = regexp.MustCompile(`address already in use|port is already allocated`)
)

// NewProxyCommand returns "swarmctl proxy" and its subcommands.
func NewProxyCommand(a *command.App) *cobra.Command {
	return command.NewGroup("proxy", "Set up the proxy that serves sites over HTTPS", &cobra.Command{
		Use: "init [FOLDER]", Short: "Write the proxy's Compose file, and deploy it", Args: command.Arguments(0, 1),
		Long: `Write a Compose file for Traefik into FOLDER (default: proxy), and deploy it. It
serves ports 80 and 443, with certificates from Let's Encrypt, or from the
directory URL in $ACME_SERVER. The command refuses if the swarm has a proxy, or
if those ports are in use.

To change the proxy later, edit the file and run 'swarmctl up' in that folder.`,
		Example: "  swarmctl proxy init ~/proxy",
		RunE: func(c *cobra.Command, args []string) error {
			return initProxy(a, c, cmp.Or(cmp.Or(args...), proxyStack))
		},
	})
}

func initProxy(a *command.App, c *cobra.Command, folder string) error {
	ctx := c.Context()
	control, err := a.Conn.Control()
	if err != nil {
		return err
	}
	if err := checkRoomForProxy(ctx, control); err != nil {
		return fmt.Errorf("%w\nNothing was changed", err)
	}
	if found := stackClient(a).LocalNetworks(ctx, proxyStack, site.ProxyNetwork); len(found) > 0 {
		return fmt.Errorf("node %s has a local network named %s, and this proxy needs an overlay of that name: "+
			"keep your own proxy, or follow \"Change to an overlay\" in docs/local-networks.md\nNothing was changed", found[0].NodeName, site.ProxyNetwork)
	}
	created, err := writeProxy(folder)
	if err != nil {
		return err
	}
	files := []string{filepath.Join(folder, proxyFile)}
	if _, err := os.Stat(filepath.Join(folder, proxyOverride)); err == nil {
		files = append(files, filepath.Join(folder, proxyOverride))
	}
	failure := newDeployer(a).deployProxy(ctx, files)
	if failure == nil {
		fmt.Fprintf(a.Err, "Keep the folder %s: to change the proxy, edit its file and run 'swarmctl up' there.\n"+
			"To serve a site, add this line to its service, and run 'swarmctl up':\n"+
			"  x-skep: {site: shop.example.com, port: 8000}\n", escape.Argument(folder))
		return nil
	}
	if deployclient.IsPortRefusal(failure) {
		return errors.Join(fmt.Errorf("%w\nThe proxy needs ports 80 and 443: free them, and run this command again", failure), removeFiles(created))
	}
	// A node without swarmd, or with an earlier one, does not say who has a port, so only the attempt finds that.
	if !portTaken.MatchString(failure.Error()) {
		return fmt.Errorf("%w\nTo try again, run 'swarmctl up' in the folder %s", failure, escape.Argument(folder))
	}
	if err := a.RunCommand(ctx, "stack", "rm", proxyStack); err != nil {
		return errors.Join(failure, err)
	}
	return errors.Join(errors.New("a program outside the swarm uses port 80 or 443, so the proxy was removed again\n"+
		"Find it with 'ss -ltnp' on the manager, stop it, and run this command again"), removeFiles(created))
}

// deployProxy is up for a project that is meant to be new in this swarm, wherever else its folder has deployed it.
func (d *deployer) deployProxy(ctx context.Context, files []string) error {
	running := everydayWait()
	running.began = time.Now()
	running.up = true
	project, err := d.loadProject(ctx, upFlags{project: ProjectFlags{Name: proxyStack, Files: files}}, nil)
	if err != nil {
		return err
	}
	selection, err := d.selectServices(ctx, project, deployclient.Scope{})
	if err != nil {
		return err
	}
	resolved, err := d.steps.Images(ctx, selection, deployclient.ToDeploy, deployclient.ImageOptions{})
	if err != nil {
		return explainLosses(d.App, err)
	}
	planned, err := d.steps.Plan(ctx, resolved)
	if err != nil {
		return err
	}
	if err := d.review(planned); err != nil {
		return err
	}
	if running.atomic, err = hasWorked(project.Swarm); err != nil {
		return err
	}
	return d.deploy(ctx, planned, running)
}

func removeFiles(paths []string) (err error) {
	for _, path := range paths {
		err = errors.Join(err, os.Remove(path))
	}
	return err
}

// checkRoomForProxy returns why the swarm cannot take the proxy.
func checkRoomForProxy(ctx context.Context, control api.ControlClient) error {
	r, err := control.ListServices(ctx, &api.ListServicesRequest{})
	for _, s := range r.GetServices() {
		if site.RunsTraefik(s.GetSpec().GetTask()) || s.GetSpec().GetAnnotations().GetLabels()[model.StackLabel] == proxyStack {
			return fmt.Errorf("the swarm already has the proxy %s: to change or start it, run 'swarmctl up' in its folder", command.ServiceName(s))
		}
		for _, p := range s.GetSpec().GetEndpoint().GetPorts() {
			if p.Protocol == api.PortConfig_TCP && slices.Contains([]uint32{80, 443}, p.PublishedPort) {
				return fmt.Errorf("the proxy needs port %d, which service %s publishes: remove it from that service's ports first",
					p.PublishedPort, command.ServiceName(s))
			}
		}
	}
	return err
}

// writeProxy returns the paths that it has created, innermost first. The file holds $ACME_SERVER, so that a later
// deploy without the variable keeps the authority.
func writeProxy(folder string) (created []string, _ error) {
	content, path := https.Proxy(), filepath.Join(folder, proxyFile)
	if server := os.Getenv("ACME_SERVER"); plainURL.MatchString(server) {
		content = acmeSetting.ReplaceAllLiteralString(content, "${ACME_SERVER:-"+server+"}")
	} else if server != "" {
		return nil, fmt.Errorf("ACME_SERVER is %q: set it to a URL such as https://ca.example.com/directory, or unset it", server)
	}
	if old, err := os.ReadFile(path); err == nil && string(old) == content {
		return nil, nil
	}
	created = []string{path}
	if _, err := os.Stat(folder); errors.Is(err, fs.ErrNotExist) {
		created = append(created, folder)
	}
	others, _ := fs.Glob(os.DirFS(folder), "*compose*.y*ml") // the pattern is valid
	for _, name := range others {
		if name != proxyOverride {
			return nil, fmt.Errorf("%s exists: name another folder, or run 'swarmctl up' there if that is your proxy", filepath.Join(folder, name))
		}
	}
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return nil, err
	}
	return created, os.WriteFile(path, []byte(content), 0o644)
}
