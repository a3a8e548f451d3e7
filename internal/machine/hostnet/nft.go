package hostnet

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"
)

const nftTimeout = 30 * time.Second

// nftables is the kernel of this network namespace.
type nftables struct{}

func (nftables) load(ctx context.Context, script string) error {
	_, err := nft(ctx, script, "--file", "-")
	return err
}

func (nftables) list(ctx context.Context) (string, error) {
	return nft(ctx, "", "--stateless", "list", "table", "inet", tableName)
}

func nft(ctx context.Context, input string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, nftTimeout)
	defer cancel()
	var stderr strings.Builder
	c := exec.CommandContext(ctx, "nft", args...)
	c.Stdin, c.Stderr = strings.NewReader(input), &stderr
	out, err := c.Output()
	switch reason, _, _ := strings.Cut(stderr.String(), "\n"); {
	case errors.Is(err, exec.ErrNotFound):
		return "", errors.New("the nft program is missing: run 'apt-get install nftables'")
	case err != nil:
		return "", fmt.Errorf("nft failed (%w): %s", err, reason)
	}
	return string(out), nil
}
