package cli

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"skep/cli/command"
	"skep/cli/output"
)

func TestUsageErrors(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args []string
		want []string
	}{
		{[]string{"servce", "ls"}, []string{`unknown command "servce" for "swarmctl": did you mean service?`, "See 'swarmctl --help'"}},
		{[]string{"-f", "prod.yml", "down", "-v"}, []string{"'swarmctl stop'", "'swarmctl stack rm STACK'"}},
		{[]string{"pull"}, []string{"'swarmctl up --pull always'"}},
		{[]string{"up", "-dt", "5"}, []string{"swarmctl up has no -t: set stop_grace_period"}},
		{[]string{"up", "--scale", "web=2"}, []string{"deploy.replicas"}},
		{[]string{"scale", "web=2"}, []string{"'swarmctl service scale STACK_SERVICE=N', as in shop_web=3"}},
		{[]string{"up", "--pull", "web"}, []string{`invalid --pull "web"`}},
		{[]string{"config", "-q"}, []string{"'swarmctl stack config --compose'"}},
		{[]string{"stop"}, []string{"no compose.yaml", "-p NAME"}},
		{[]string{"init", "root@m1", "--install-docker"}, []string{"did you mean 'swarmctl cluster init USER@HOST'?"}},
		{[]string{"upgrade"}, []string{"did you mean 'swarmctl cluster upgrade'?"}},
		{[]string{"dashboard"}, []string{"did you mean 'swarmctl ui open'?"}},
		{[]string{"backup", "restore", "--all"}, []string{"'swarmctl volume restore VOLUME'", "--restore FILE"}},
		{[]string{"service", "destroy"}, []string{`unknown command "destroy" for "swarmctl service"`, "See 'swarmctl service --help'"}},
		{[]string{"service", "inspect"}, []string{"an argument is missing", "Usage: swarmctl service inspect SERVICE", "See 'swarmctl service inspect --help'"}},
		{[]string{"service", "inspect", "a", "b"}, []string{`unexpected argument "b"`, "Usage: swarmctl service inspect SERVICE"}},
		{[]string{"stack", "deploy"}, []string{"-c FILE STACK, or add --compose for a Compose project"}},
		{[]string{"node", "ls", "extra"}, []string{`unexpected argument "extra"`, "See 'swarmctl node ls --help'"}},
		{[]string{"task", "ls", "--nope"}, []string{"unknown flag: --nope", "See 'swarmctl task ls --help'"}},
		{[]string{"service", "update", "web", "--replicas", "-1"}, []string{`Error: --replicas: "-1" is not a non-negative integer`, "Usage: swarmctl service update SERVICE"}},
		{[]string{"service", "update", "web", "--update-delay", "5"}, []string{`Error: --update-delay: "5" is not a duration, such as 30s or 5m`}},
		{[]string{"node", "update", "a", "--label-add", "=b"}, []string{`Error: --label-add: "=b" is not KEY=VALUE`}},
		{[]string{"service", "create", "--replcas", "2"}, []string{"unknown flag: --replcas: did you mean --replicas?"}},
		{[]string{"service", "create", "--limit-mem", "2g"}, []string{"did you mean --limit-memory?"}},
		{[]string{"service", "update", "--add-env", "A=1"}, []string{"did you mean --env-add?"}},
		{[]string{"service", "ls", "--sokcet", "s"}, []string{"did you mean --socket?"}},
		{[]string{"task", "ls", "-o", "yaml"}, []string{`unknown output "yaml": choose table or json`}},
	} {
		t.Run(strings.Join(c.args, " "), func(t *testing.T) {
			t.Parallel()
			var out, errs bytes.Buffer
			if got := Main(t.Context(), c.args, output.Streams{In: strings.NewReader(""), Out: &out, Err: &errs}); got != command.ExitError {
				t.Errorf("exit status %d, want %d", got, command.ExitError)
			}
			for _, want := range c.want {
				if !strings.Contains(errs.String(), want) {
					t.Errorf("output %q does not contain %q", errs.String(), want)
				}
			}
			if out.Len() > 0 {
				t.Errorf("unexpected standard output %q", out.String())
			}
		})
	}
}

func TestHelpHasEveryCommandInASection(t *testing.T) {
	t.Parallel()
	root := newRootCommand(command.NewApp(output.Streams{}, &command.Connection{}))
	for _, parent := range slices.Concat(root.Commands(), []*cobra.Command{root}) {
		for _, c := range parent.Commands() {
			if len(parent.Groups()) > 0 && c.GroupID == "" && !c.Hidden && c.Name() != "version" {
				t.Errorf("helpSections lacks %s", c.CommandPath())
			}
		}
	}
}

// Help must not show Go type names or empty defaults.
func TestHelpNamesFlagValues(t *testing.T) {
	t.Parallel()
	for _, commandLine := range [][]string{
		{}, {"service", "create"}, {"service", "update"}, {"service", "scale"}, {"service", "wait"}, {"task", "logs"}, {"node", "update"},
		{"cluster", "backup"}, {"cluster", "update"}, {"cluster", "join-token"}, {"cluster", "health"}, {"cluster", "rotate-ca"}, {"cluster", "unlock"}, {"cluster", "unlock-key"},
		{"notify", "add"},
		{"cluster", "leave"}, {"node", "promote"}, {"node", "demote"}, {"cluster", "ls"}, {"cluster", "inspect"},
		{"node", "ls"}, {"node", "inspect"}, {"node", "activate"}, {"node", "pause"}, {"node", "drain"}, {"node", "rm"}, {"secret", "create"}, {"config", "create"},
		{"volume", "create"}, {"volume", "ls"}, {"volume", "inspect"}, {"volume", "update"}, {"volume", "drain"}, {"volume", "rm"},
	} {
		t.Run(strings.Join(commandLine, " "), func(t *testing.T) {
			t.Parallel()
			var out, errs bytes.Buffer
			if got := Main(t.Context(), append(commandLine, "--help"), output.Streams{In: strings.NewReader(""), Out: &out, Err: &errs}); got != command.ExitOK {
				t.Fatalf("exit status %d: %s", got, errs.String())
			}
			for _, forgotten := range []string{" string ", " strings ", "stringArray", "stringToString", " uint ", " int ", " duration ", "default []"} {
				for line := range strings.Lines(out.String()) {
					if strings.HasPrefix(strings.TrimSpace(line), "-") && strings.Contains(line, forgotten) {
						t.Errorf("%q holds %q", strings.TrimSpace(line), forgotten)
					}
				}
			}
			if len(commandLine) > 1 && !strings.Contains(out.String(), "Examples:") {
				t.Error("the command has no example")
			}
		})
	}
}
