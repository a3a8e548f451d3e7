package stackcmd

import (
	"context"
	"fmt"
	"io"
	"path/filepath"

	"skep/internal/project/compose"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/sys/escape"
)

// checkOverride examines the override file of a remote deploy, if the user has not named it. It refuses to add one that
// git ignores, and warns of any other. That of the proxy is meant for the server.
func (d *deployer) checkOverride(ctx context.Context, p *deployclient.Project) ([]compose.Warning, error) {
	if len(p.Discovered) < 2 || p.Name == proxyStack {
		return nil, nil
	}
	main, override := p.Discovered[0], p.Discovered[1]
	adds, err := stackClient(printingTo(d.App, io.Discard)).AddsIgnoredOverride(ctx, p)
	if err != nil {
		return nil, err
	}
	if adds {
		without := d.fileFlag + " " + escape.Argument(main)
		with := without + " " + d.fileFlag + " " + escape.Argument(override)
		return nil, fmt.Errorf("%s: git ignores this file, so it may be only for development, and it would be added to project %s\n"+
			"Nothing was changed: add '%s' to deploy without it, or '%s' to deploy it too", override, p.Name, without, with)
	}
	return []compose.Warning{{
		Source: compose.Position{File: override},
		Message: "this file is deployed too; if it is only for development, leave it out with 'swarmctl -f " +
			filepath.Base(main) + " up'",
	}}, nil
}
