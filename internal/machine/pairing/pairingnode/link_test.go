package pairingnode_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"skep/internal/machine/pairing/pairingnode"
)

// isolatedNode reaches no manager.
type isolatedNode struct{ pairingnode.Node }

func (isolatedNode) DialManager() (*grpc.ClientConn, string, error) {
	return nil, "", errors.New("no manager is known")
}

func TestLinkWarnsOnceAndRetriesWhileItCannotServeImages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		free := time.Now().Add(time.Minute)
		link := pairingnode.Link{Node: isolatedNode{}, Log: slog.New(slog.NewTextHandler(&log, nil)), ServeImages: func() error {
			if time.Now().Before(free) {
				return errors.New("the port is taken")
			}
			return nil
		}}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		link.Run(ctx)
		for _, want := range []string{`WARN msg="this node cannot pull shipped images; retrying" error="the port is taken"`, "shipped images now"} {
			if strings.Count(log.String(), want) != 1 {
				t.Errorf("want %s once in\n%s", want, &log)
			}
		}
	})
}
