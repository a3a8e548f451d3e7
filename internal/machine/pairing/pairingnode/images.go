package pairingnode

import (
	"cmp"
	"context"
	"log/slog"

	"skep/internal/engine/localengine"
)

// imageProblems says why the engine cannot pull shipped images. That is no problem of the engine, because many swarms
// ship no images.
type imageProblems struct {
	serving, trust string
	logged         string
}

func (p imageProblems) first() string { return cmp.Or(p.serving, p.trust) }

func (l *Link) serveImages(ctx context.Context) {
	if l.ServeImages == nil {
		return
	}
	l.images.serving = localengine.DescribeError(l.ServeImages())
	l.logImageProblem(ctx)
}

func (l *Link) ensureImageTrust(ctx context.Context, m Membership) {
	if l.ServeImages == nil || l.images.serving != "" {
		return
	}
	l.images.trust = localengine.DescribeError(l.EnsureImageTrust(ctx, m.registries))
	l.logImageProblem(ctx)
}

// logImageProblem logs a problem, or its end, once.
func (l *Link) logImageProblem(ctx context.Context) {
	problem := l.images.first()
	switch problem {
	case l.images.logged:
		return
	case "":
		l.Log.InfoContext(ctx, "this node can pull shipped images now")
	default:
		l.Log.WarnContext(ctx, "this node cannot pull shipped images; retrying", slog.String("error", problem))
	}
	l.images.logged = problem
}
