package node

import (
	"context"
	"errors"
	"strings"
	"testing"

	"skep/internal/access/rights"
)

func TestOnlyRootBypassesAuthorizationPlugins(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		privileged bool
		caller     *rights.Caller
		plugins    []string
		err        error
		refusal    string
	}{
		"no plugin":        {},
		"root":             {privileged: true, plugins: []string{"opa"}},
		"a user":           {caller: rights.Admin("ann"), plugins: []string{"opa"}, refusal: "(opa)"},
		"the read socket":  {caller: rights.ReadSocket(), plugins: []string{"opa"}},
		"a stopped engine": {err: errors.New("start dockerd"), refusal: "start dockerd"},
	} {
		gate := pluginGate{plugins: func(context.Context) ([]string, error) { return c.plugins, c.err }}
		err := gate.admit(context.WithValue(rights.With(t.Context(), c.caller), privilegedKey{}, c.privileged))
		if (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: got %v, want %q", name, err, c.refusal)
		}
	}
}
