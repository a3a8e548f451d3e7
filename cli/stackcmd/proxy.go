package stackcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/examples/https"
	"skep/internal/sites/site"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/sys/escape"
	"skep/internal/sys/version"
	"skep/model"
)

const (
	proxyStack = "proxy"
	// tunnelService is the client of the tunnel that 'proxy init' deploys.
	tunnelService = proxyStack + "_cloudflared"
)

// tunnelRelease is the first whose managers give Traefik the routers of a tunnel.
const tunnelRelease version.Release = 14

var (
	dnsProviderName = regexp.MustCompile(`^[a-z0-9]+$`)
	// namesTunnelService does not match the service of another stack whose name ends in proxyStack.
	namesTunnelService = regexp.MustCompile(`(^|\s)` + tunnelService + `\b`)
	// portTaken matches Docker's errors for a port that a program or another container has.
	portTaken = regexp.MustCompile(`address already in use|port is already allocated`)
)

type proxyFlags struct {
	tunnel, dns    string
	acceptedLosses []string
}

func (f proxyFlags) addsFeature() bool { return f.tunnel != "" || f.dns != "" }

func (f proxyFlags) validate() error {
	if f.tunnel != "" && f.tunnel != "cloudflare" {
		return fmt.Errorf("invalid --tunnel %q: choose cloudflare; docs/home-server.md shows how to replace it with another tunnel", f.tunnel)
	}
	if f.dns != "" && !dnsProviderName.MatchString(f.dns) {
		return fmt.Errorf("invalid --dns %q: give Traefik's code for your DNS provider, such as cloudflare or route53", f.dns)
	}
	return nil
}

// NewProxyCommand returns "swarmctl proxy" and its subcommands.
func NewProxyCommand(a *command.App) *cobra.Command {
	var flags proxyFlags
	c := &cobra.Command{
		Use: "init [FOLDER]", Short: "Write the proxy's Compose file, and deploy it", Args: command.Arguments(0, 1),
		Long: `Write a Compose file for Traefik into FOLDER (default: proxy), and deploy it. It
serves ports 80 and 443, with certificates from Let's Encrypt, or from the
directory URL in $ACME_SERVER. With only --tunnel, it needs neither.

The command asks for the tokens, or reads them from standard input, one on each
line. It saves them in FOLDER as tunnel-token and dns-token. Empty input keeps
the saved ones, and so does a pipe.

To add --tunnel or --dns later, or to replace its token, run the command again
with that option and the same folder. For any other change, edit the file and
run 'swarmctl up' in that folder.`,
		Example: "  swarmctl proxy init ~/proxy\n  swarmctl proxy init ~/proxy --tunnel cloudflare --dns cloudflare",
		RunE: func(c *cobra.Command, args []string) error {
			if err := flags.validate(); err != nil {
				return command.UsageError(c, err)
			}
			return initProxy(c.Context(), a, cmp.Or(cmp.Or(args...), proxyStack), flags)
		},
	}
	set := c.Flags()
	set.StringVar(&flags.tunnel, "tunnel", "", "Get visitors through a tunnel of `PROVIDER`, which must be cloudflare")
	set.StringVar(&flags.dns, "dns", "", "Get certificates by the DNS challenge of `PROVIDER`, such as cloudflare")
	set.StringArrayVar(&flags.acceptedLosses, "accept-loss", nil, "Accept the loss that the plan calls `NAME`")
	return command.NewGroup("proxy", "Set up the proxy that serves sites over HTTPS", c)
}

func initProxy(ctx context.Context, a *command.App, path string, flags proxyFlags) error {
	folder, err := openProxyFolder(path, flags)
	if err != nil {
		return err
	}
	deployed, err := checkRoomForProxy(ctx, a, folder, flags)
	if err != nil {
		return fmt.Errorf("%w\nNothing was changed", err)
	}
	if folder.options.ExternalNetwork, err = hasProxyNetwork(ctx, a); err != nil {
		return fmt.Errorf("%w\nNothing was changed", err)
	}
	if err := folder.write(a.Console, flags); err != nil {
		return err
	}
	d := newDeployer(a)
	planned, running, err := d.planProxy(ctx, folder.composeFiles(), flags.acceptedLosses)
	switch {
	case err != nil && deployclient.IsPortRefusal(err):
		return errors.Join(fmt.Errorf("%w\nThe proxy needs ports 80 and 443: free them, and run this command again", err), folder.restore(a.Console))
	case err != nil:
		return retryInFolder(err, folder)
	case len(planned.Plan.Losses) > 0:
		return errors.Join(refuseLosses(a, planned.Plan), folder.restore(a.Console))
	}
	failure := d.deploy(ctx, planned, running)
	if failure == nil {
		printProxySteps(a, folder)
		return nil
	}
	// A node without swarmd, or with an earlier one, does not say who has a port, so only the attempt finds that.
	if deployed || !portTaken.MatchString(failure.Error()) {
		return retryInFolder(failure, folder)
	}
	if err := a.RunCommand(ctx, "stack", "rm", proxyStack); err != nil {
		return errors.Join(failure, err)
	}
	return errors.Join(errors.New("a program outside the swarm uses port 80 or 443, so the proxy was removed again\n"+
		"Find it with 'ss -ltnp' on the manager, stop it, and run this command again"), folder.restore(a.Console))
}

// tunnelAdvice returns the likely cause of a failed deploy whose first line names the tunnel's client, or else "".
func tunnelAdvice(failure string) string {
	cause, _, _ := strings.Cut(failure, "\n")
	if !namesTunnelService.MatchString(cause) {
		return ""
	}
	return "if the tunnel could not connect, check the token in the file " + https.TunnelTokenFile +
		" of the proxy's folder, and that the server can reach port 7844 at Cloudflare"
}

func retryInFolder(failure error, folder *proxyFolder) error {
	return fmt.Errorf("%w\nTo try again, run 'swarmctl up' in the folder %s", failure, escape.Argument(folder.path))
}

func printProxySteps(a *command.App, folder *proxyFolder) {
	fmt.Fprintf(a.Err, "Keep the folder %s: to change the proxy, edit its file and run 'swarmctl up' there.\n", escape.Argument(folder.path))
	if folder.options.Tunnel {
		fmt.Fprintf(a.Err, "At Cloudflare, give the tunnel this route, with your own domain:\n"+
			"  *.example.com  ->  %s\n"+
			"The name * also needs a proxied CNAME record for %s.cfargotunnel.com.\n", https.TunnelOrigin, folder.tunnelID)
	}
	if folder.options.DNSTokenVariable() != "" {
		fmt.Fprintf(a.Err, "The token in %s is not tested until a site needs a certificate.\n", escape.Argument(folder.pathOf(https.DNSTokenFile)))
	}
	fmt.Fprint(a.Err, "To serve a site, add this line to its service, and run 'swarmctl up':\n"+
		"  x-skep: {site: shop.example.com, port: 8000}\n")
}

// planProxy plans up for a project that may be new in this swarm, wherever else its folder has deployed it.
func (d *deployer) planProxy(ctx context.Context, files, acceptedLosses []string) (*deployclient.Planned, deployFlags, error) {
	running := everydayWait()
	running.began = time.Now()
	running.up = true
	flags := upFlags{project: ProjectFlags{Name: proxyStack, Files: files}}
	flags.load.acceptedLosses = acceptedLosses
	project, err := d.loadProject(ctx, flags, nil)
	if err != nil {
		return nil, running, err
	}
	selection, err := d.selectServices(ctx, project, deployclient.Scope{})
	if err != nil {
		return nil, running, err
	}
	resolved, err := d.steps.Images(ctx, selection, deployclient.ToDeploy, deployclient.ImageOptions{})
	if err != nil {
		return nil, running, explainLosses(d.App, err)
	}
	planned, err := d.steps.Plan(ctx, resolved)
	if err != nil {
		return nil, running, err
	}
	if err := d.review(planned); err != nil {
		return nil, running, err
	}
	running.atomic, err = hasWorked(project.Swarm)
	return planned, running, err
}

// hasProxyNetwork reports whether the sites' overlay exists outside the proxy's stack. It refuses a bridge of that name.
func hasProxyNetwork(ctx context.Context, a *command.App) (bool, error) {
	control, err := a.Conn.Control()
	if err != nil {
		return false, err
	}
	r, err := control.ListNetworks(ctx, &api.ListNetworksRequest{Filters: &api.ListNetworksRequest_Filters{Names: []string{site.ProxyNetwork}}})
	if err != nil {
		return false, err
	}
	inSwarm := len(r.GetNetworks()) > 0
	for _, bridge := range stackClient(a).LocalNetworks(ctx, proxyStack, site.ProxyNetwork) {
		// A bridge that the overlay has replaced is still listed for the stopped services that had joined it.
		isOnNode := len(bridge.Subnets) > 0 || bridge.MembersUnknown
		if isOnNode || !inSwarm {
			return false, fmt.Errorf("node %s has a local network named %s, or a service that uses one, and this proxy needs an overlay of that name: "+
				"keep your own proxy, or follow \"Change to an overlay\" in docs/local-networks.md", bridge.NodeName, site.ProxyNetwork)
		}
	}
	return inSwarm && r.Networks[0].GetSpec().GetAnnotations().GetLabels()[model.StackLabel] != proxyStack, nil
}

// checkRoomForProxy returns why the swarm cannot take the proxy of a folder, and whether an earlier version of it is deployed.
func checkRoomForProxy(ctx context.Context, a *command.App, folder *proxyFolder, flags proxyFlags) (deployed bool, _ error) {
	control, err := a.Conn.Control()
	if err != nil {
		return false, err
	}
	r, err := control.ListServices(ctx, &api.ListServicesRequest{})
	if err != nil {
		return false, err
	}
	for _, s := range r.GetServices() {
		isOwn := s.GetSpec().GetAnnotations().GetLabels()[model.StackLabel] == proxyStack
		if isOwn && flags.addsFeature() && folder.hasFile() {
			deployed = true
			continue
		}
		if isOwn || site.RunsTraefik(s.GetSpec().GetTask()) {
			return false, existingProxyError(s, isOwn, flags)
		}
		for _, p := range s.GetSpec().GetEndpoint().GetPorts() {
			isWebPort := p.Protocol == api.PortConfig_TCP && slices.Contains([]uint32{80, 443}, p.PublishedPort)
			if isWebPort && folder.options.PublishesPorts() {
				return false, fmt.Errorf("the proxy needs port %d, which service %s publishes: remove it from that service's ports first",
					p.PublishedPort, command.ServiceName(s))
			}
		}
	}
	if folder.options.Tunnel {
		return deployed, checkManagersKnowTunnels(ctx, a)
	}
	return deployed, nil
}

func existingProxyError(proxy *api.Service, isOwn bool, flags proxyFlags) error {
	next := "to change or start it, run 'swarmctl up' in its folder"
	if flags.addsFeature() && isOwn {
		next = "run this command with its folder"
	} else if flags.addsFeature() {
		next = "add the settings to its file, as docs/home-server.md shows"
	}
	return fmt.Errorf("the swarm already has the proxy %s: %s", command.ServiceName(proxy), next)
}

// checkManagersKnowTunnels returns an error for a manager that would leave the tunnel without routers.
func checkManagersKnowTunnels(ctx context.Context, a *command.App) error {
	health, err := skep.NewInsightClient(a.Conn.GRPC).ClusterHealth(ctx, &skep.ClusterHealthRequest{})
	if err != nil {
		return fmt.Errorf("ask for the versions of the managers: %w", err)
	}
	for _, m := range health.GetManagers() {
		if m.Version != "" && version.ReleaseOf(m.Version) < tunnelRelease {
			return fmt.Errorf("a tunnel needs Skep %v on every manager, and %s runs %s: run 'swarmctl cluster upgrade' first",
				tunnelRelease, escape.Line(cmp.Or(m.Hostname, m.NodeId)), escape.Line(m.Version))
		}
	}
	return nil
}
