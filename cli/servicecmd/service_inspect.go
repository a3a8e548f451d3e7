package servicecmd

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/service/describe"
)

func newServiceInspectCommand(a *command.App) *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use: "inspect SERVICE", Short: "Display details of a service and its tasks", Args: command.Arguments(1, 1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			s, err := command.ServiceFinder(control).Find(c.Context(), args[0])
			if err != nil {
				return err
			}
			if a.Format == "json" {
				return output.Inspect(a.Console, s, nil)
			}
			networks, err := networkTexts(c.Context(), control, s)
			if err != nil {
				return err
			}
			if err := output.Inspect(a.Console, s, func(out *output.Summary) {
				summarizeService(out, s)
				out.Lines("Network", networks)
			}); err != nil {
				return err
			}
			r, err := control.ListTasks(c.Context(), &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{ServiceIds: []string{s.Id}}})
			if err != nil {
				return err
			}
			fmt.Fprintln(a.Out)
			return PrintTasks(c.Context(), a, control, ActiveTasks(r.Tasks, all), output.ListOptions{})
		},
	}
	c.Flags().BoolVarP(&all, "all", "a", false, "Include stopped tasks")
	return c
}

func summarizeService(s *output.Summary, svc *api.Service) {
	spec := svc.GetSpec()
	task := spec.GetTask()
	s.Line("ID", svc.Id)
	s.Line("Name", command.ServiceName(svc))
	s.Labels("Label", spec.GetAnnotations().GetLabels())
	s.Line("Mode", serviceMode(svc))
	if r := spec.GetReplicated(); r != nil {
		s.Linef("Replicas", "%d", r.Replicas)
	}
	if u := svc.UpdateStatus; u != nil {
		s.Line("Update", updateStatusText(u))
	}
	s.Line("Runs", workload(task))
	summarizeWorkload(s, task)
	s.Fields(describe.Policies(spec))
	for _, p := range spec.GetEndpoint().GetPorts() {
		s.Line("Port", publishedPortText(p))
	}
}

// updateStatusText returns the state of an update, and what its message adds to that: "Paused on request".
func updateStatusText(u *api.UpdateStatus) string {
	name := output.EnumTitle(u.State)
	lower := strings.ToLower(name)
	for _, repetition := range []string{lower, "update " + lower, "update in progress", "rollback in progress"} {
		if rest, ok := strings.CutPrefix(u.Message, repetition); ok {
			return name + rest
		}
	}
	return strings.TrimSuffix(name+": "+u.Message, ": ")
}

// networkTexts describes the networks of a service.
func networkTexts(ctx context.Context, control api.ControlClient, svc *api.Service) ([]string, error) {
	var texts []string
	for _, attachment := range describe.NetworksOf(svc) {
		r, err := control.GetNetwork(ctx, &api.GetNetworkRequest{NetworkId: attachment.Target})
		if err != nil && status.Code(err) != codes.NotFound {
			return nil, err
		}
		texts = append(texts, describe.Network(svc, attachment, r.GetNetwork()))
	}
	return texts, nil
}

// stopText formats a process's stop settings: "SIGTERM after 5s, killed after 10s more". It
// returns "" for the defaults.
func stopText(p *skep.ProcessSpec) string {
	if p.StopSignal == "" && p.StopDelay == nil && p.StopGrace == nil {
		return ""
	}
	text := cmp.Or(p.StopSignal, "SIGTERM")
	if delay := p.StopDelay.AsDuration(); delay != 0 {
		text += fmt.Sprintf(" after %s", delay)
	}
	if p.StopGrace != nil {
		text += fmt.Sprintf(", killed after %s more", p.StopGrace.AsDuration())
	}
	return text
}

// summarizeWorkload prints the container or process settings of a task.
func summarizeWorkload(s *output.Summary, task *api.TaskSpec) {
	var p skep.ProcessSpec
	_ = task.GetGeneric().GetPayload().UnmarshalTo(&p) // p stays empty for another runtime
	s.Line("Directory", p.Directory)
	s.Line("User", p.User)
	s.Lines("Env", task.GetContainer().GetEnv())
	s.Lines("Env", p.Env)
	s.Fields(describe.Files(task))
	s.Line("Health", probeText(p.Health))
	s.Line("Stop", stopText(&p))
}

func probeText(h *skep.HealthCheck) string {
	switch {
	case h.GetHttp() != nil:
		return "GET " + h.GetHttp().Path
	case h.GetTcp() != nil:
		return "TCP connection"
	case h.GetCommand() != nil:
		return strings.Join(h.GetCommand().Argv, " ")
	}
	return ""
}

// publishedPortText formats a port mapping: "web: 8080 → 80/tcp".
func publishedPortText(p *api.PortConfig) string {
	text := "any free port"
	if p.PublishedPort != 0 {
		text = strconv.FormatUint(uint64(p.PublishedPort), 10)
	}
	text += fmt.Sprintf(" → %d/%s", p.TargetPort, strings.ToLower(p.Protocol.String()))
	if p.Name != "" {
		text = p.Name + ": " + text
	}
	return text
}
