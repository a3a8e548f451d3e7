package servicecmd

import (
	"strings"
	"testing"
)

func TestMissingProgram(t *testing.T) {
	t.Parallel()
	const failed = "OCI runtime exec failed: exec failed: unable to start container process: "
	for _, c := range []struct {
		program      string
		status       int
		output, want string
	}{
		{"sh", 127, failed + `exec: "sh": executable file not found in $PATH`, "has no shell"},
		{"/bin/sh", 126, failed + `exec: "/bin/sh": stat /bin/sh: no such file or directory: unknown`, "has no shell"},
		{"bash", 127, failed + `exec: "bash": executable file not found in $PATH`, "try sh"},
		{"psql", 127, failed + `exec: "psql": executable file not found in $PATH`, `no program "psql"`},
		{"sh", 126, failed + `exec: "sh": permission denied`, ""},
		{"sh", 127, "sh: executable file not found", ""},
		{"sh", 0, failed + `exec: "sh": executable file not found in $PATH`, ""},
	} {
		err := findMissingProgram(c.program, c.status, c.output)
		if (err != nil) != (c.want != "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: got %v", c, err)
		}
	}
}
