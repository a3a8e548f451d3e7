package command

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// This file answers the verbs and flags of docker compose that swarmctl lacks.

// ComposeVerbAdvice returns the nearest way to do what a verb of Compose does, or "".
func ComposeVerbAdvice(verb string) string {
	switch verb {
	case "down":
		return "'swarmctl stop' stops the project or some services, and 'swarmctl up' applies changes without a stop.\n" +
			"'swarmctl stack rm STACK' removes it, with the revisions and image digests that keep a deploy safe; --volumes deletes its data too"
	case "rm":
		return "remove the service from the files, and run 'swarmctl up --remove-orphans'"
	case "pull":
		return "'swarmctl plan' names the newer images, and 'swarmctl up --pull always' deploys them"
	case "build":
		return "'swarmctl up --build' builds and deploys; with --prepare, it deploys nothing"
	case "create":
		return "'swarmctl plan' shows what 'swarmctl up' would create"
	case "kill", "pause":
		return "use 'swarmctl stop [SERVICE…]'"
	case "unpause":
		return "use 'swarmctl start [SERVICE…]'"
	case "scale":
		return "set deploy.replicas, or use 'swarmctl service scale STACK_SERVICE=N', as in shop_web=3, until the next deploy"
	case "ls":
		return "use 'swarmctl stack ls'"
	case "images", "port":
		return "'swarmctl stack services' lists images and ports"
	case "volumes":
		return "use 'swarmctl volume ls'"
	case "top":
		return "use 'swarmctl stats', or 'swarmctl exec SERVICE ps'"
	case "attach":
		return "use 'swarmctl logs -f SERVICE', or 'swarmctl exec SERVICE sh'"
	case "wait":
		return "'swarmctl service wait STACK_SERVICE' waits until a job has completed"
	case "config", "convert":
		return "'swarmctl stack config --compose' checks and prints the project"
	case "commit", "export":
		return "use 'docker " + verb + "' on the node that 'swarmctl ps' names"
	case "push", "publish", "watch", "bridge":
		return "it needs no swarm, so keep using 'docker compose " + verb + "'"
	case "compose":
		return "leave that word out, as in 'swarmctl up'"
	}
	return ""
}

// UnsupportedFlagAdvice returns the nearest way to do what a flag of Compose does in the command c, or "".
func UnsupportedFlagAdvice(c *cobra.Command, flag string) string {
	const everyVerb = "up plan status ps logs exec cp run stop start restart"
	for _, row := range []struct{ verbs, flags, advice string }{
		{"up stop restart", "-t --timeout", "set stop_grace_period in the files; --wait-timeout limits the whole command"},
		{"up", "--scale", ComposeVerbAdvice("scale")},
		{"up", "--dry-run --no-start", "use 'swarmctl plan'"},
		{"up", "--no-recreate", "'swarmctl start' starts what is stopped, and changes nothing else"},
		{"up", "--no-build", "a service that sets image is built only with --build"},
		{"up", "--always-recreate-deps", "name the dependencies too, with --force-recreate"},
		{"up", "--abort-on-container-exit --abort-on-container-failure --exit-code-from", "'swarmctl run SERVICE' has the exit status of its task"},
		{"up", "--attach --attach-dependencies --no-attach --no-log-prefix --timestamps", "up follows no logs; use 'swarmctl logs -f'"},
		{"up", "-w --watch", ComposeVerbAdvice("watch")},
		{"up", "-y --yes --menu --no-color --quiet-pull --quiet-build", "leave it out"},
		{"restart", "--no-deps", "only the named services restart, so leave it out"},
		{"start", "--wait", "start always waits, so leave it out"},
		{"status ps", "--format --filter --status --no-trunc", "'swarmctl stack ps' lists tasks, with --format, --filter and --no-trunc"},
		{"status ps", "--orphans", "every deployed service is listed; 'swarmctl plan' names the orphans"},
		{"logs", "--index", "use 'swarmctl task logs STACK_SERVICE.N'"},
		{"exec run", "-d --detach", "end the line with &, or use 'swarmctl job run --detach'"},
		{"exec run", "--no-TTY", "use -T"},
		{"exec run", "--privileged --cap-add --cap-drop", "set cap_add or cap_drop in the files"},
		{"run", "-p --publish -P --service-ports --use-aliases", "a one-off task gets no traffic; use 'swarmctl service port-forward'"},
		{"run", "-v --volume --env-from-file", "set it in the files, in a service with a profile, and run that service"},
		{"run", "--pull --remove-orphans", "pass it to 'swarmctl up' first"},
		{"run", "--name -l --label -q --quiet --quiet-build --quiet-pull", "leave it out"},
		{"status ps logs exec cp run", "--dry-run", "only 'swarmctl plan' previews a change"},
		{"config", "-f -p -q --quiet --services --images --volumes --format", ComposeVerbAdvice("config")},
		{everyVerb, "--project-directory", "run the command in that folder"},
		{everyVerb, "--ansi --progress --parallel --compatibility", "leave it out"},
	} {
		if slices.Contains(strings.Fields(row.verbs), c.Name()) && slices.Contains(strings.Fields(row.flags), flag) {
			return row.advice
		}
	}
	return ""
}

// explainComposeFlag returns a better error for a flag of Compose that a top-level command lacks, or nil.
func explainComposeFlag(c *cobra.Command, err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok || c.Parent() != c.Root() {
		return nil
	}
	flag := "--" + unknown.GetSpecifiedName()
	if short := unknown.GetSpecifiedShortnames(); short != "" {
		flag = "-" + short[:1]
	}
	if advice := UnsupportedFlagAdvice(c, flag); advice != "" {
		return fmt.Errorf("%s has no %s: %s", c.CommandPath(), flag, advice)
	}
	return nil
}
