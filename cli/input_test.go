package cli

import (
	"fmt"
	"strings"
	"testing"

	"skep/cli/command"
	"skep/internal/sys/userfile"
	"skep/model"
)

func TestInputSizeLimits(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, 1, 0)
	for line, limit := range map[string]int{
		"secret create z /dev/zero":                       model.MaxSecretSize,
		"config create z /dev/zero":                       model.MaxConfigSize,
		"service create z --image z --env-file /dev/zero": userfile.MaxText,
		"cluster rotate-ca --ca-cert /dev/zero":           userfile.MaxText,
	} {
		s.ctl(strings.Fields(line)...).expect(t, command.ExitError, fmt.Sprintf("/dev/zero is too large: the limit is %d bytes", limit))
	}
	largest := strings.Repeat("x", model.MaxSecretSize)
	s.with(t.Context(), largest+"x", "secret", "create", "z", "-").expect(t, command.ExitError, "standard input is too large")
	s.with(t.Context(), largest, "secret", "create", "z", "-").expect(t, command.ExitOK)
}
