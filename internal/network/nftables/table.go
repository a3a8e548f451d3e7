package nftables

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"
)

const nftTimeout = 30 * time.Second

// Table is the name of a table of the family inet.
type Table string

// Installed reports whether the machine has the nft program.
func Installed() bool {
	_, err := exec.LookPath("nft")
	return err == nil
}

// Load runs a script as one transaction.
func (Table) Load(ctx context.Context, script string) error {
	_, err := nft(ctx, script, "--file", "-")
	return err
}

// List returns the table without its changing state. It fails if there is none.
func (t Table) List(ctx context.Context) (string, error) {
	return nft(ctx, "", "--stateless", "list", "table", "inet", string(t))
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
