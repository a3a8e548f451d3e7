package life

import "testing"

func TestExitStatusAgrees(t *testing.T) {
	t.Parallel()
	const unknown = "Error: outcome unknown"
	for name, test := range map[string]struct {
		command  command
		happened bool
		ok       bool
	}{
		"success":                      {command{}, true, true},
		"success without an effect":    {command{}, false, false},
		"failure":                      {command{status: 1}, false, true},
		"failure with an effect":       {command{status: 1}, true, false},
		"admitted effect":              {command{status: 3, output: "moved, but"}, true, true},
		"admission without an effect":  {command{status: 3, output: "moved, but"}, false, false},
		"lost request":                 {command{status: 1, output: unknown}, true, true},
		"lost leader while following":  {command{status: 1, output: unknown, followed: true}, true, false},
		"no manager":                   {command{status: exitUnavailable}, true, true},
		"lost manager while following": {command{status: exitUnavailable, followed: true}, true, false},
		"killed while following":       {command{status: exitKilled, followed: true}, true, true},
	} {
		if err := test.command.agreesOrAdmits(test.happened, "moved, but", "it is otherwise"); (err == nil) != test.ok {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
