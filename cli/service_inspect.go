package cli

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
)

func newServiceInspectCommand(a *app) *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use: "inspect SERVICE", Short: "Display details of a service and its tasks", Args: arguments(1, 1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			s, err := serviceFinder(control).find(c.Context(), args[0])
			if err != nil {
				return err
			}
			if a.format == "json" {
				return inspect(a.console, s, nil)
			}
			networks, err := networkTexts(c.Context(), control, s)
			if err != nil {
				return err
			}
			if err := inspect(a.console, s, func(out *summary) {
				summarizeService(out, s)
				out.lines("Network", networks)
			}); err != nil {
				return err
			}
			r, err := control.ListTasks(c.Context(), &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{ServiceIds: []string{s.Id}}})
			if err != nil {
				return err
			}
			fmt.Fprintln(a.Out)
			return a.printTasks(c.Context(), control, activeTasks(r.Tasks, all), listOptions{})
		},
	}
	c.Flags().BoolVarP(&all, "all", "a", false, "Include stopped tasks")
	return c
}

func summarizeService(s *summary, svc *api.Service) {
	spec := svc.GetSpec()
	task := spec.GetTask()
	s.line("ID", svc.Id)
	s.line("Name", serviceName(svc))
	s.labels("Label", spec.GetAnnotations().GetLabels())
	s.line("Mode", serviceMode(svc))
	if r := spec.GetReplicated(); r != nil {
		s.linef("Replicas", "%d", r.Replicas)
	}
	if u := svc.UpdateStatus; u != nil {
		s.line("Update", updateStatusText(u))
	}
	s.line("Runs", workload(task))
	summarizeWorkload(s, task)
	summarizePlacement(s, task.GetPlacement())
	summarizeResources(s, "Reserved", task.GetResources().GetReservations())
	summarizeResources(s, "Limit", task.GetResources().GetLimits())
	summarizeRestart(s, task.GetRestart())
	s.line("Updates", updateConfigText(spec.GetUpdate()))
	s.line("Rollbacks", updateConfigText(spec.GetRollback()))
	for _, p := range spec.GetEndpoint().GetPorts() {
		s.line("Port", publishedPortText(p))
	}
}

// updateStatusText returns the state of an update, and what its message adds to that: "Paused on request".
func updateStatusText(u *api.UpdateStatus) string {
	name := title(u.State)
	lower := strings.ToLower(name)
	for _, repetition := range []string{lower, "update " + lower, "update in progress", "rollback in progress"} {
		if rest, ok := strings.CutPrefix(u.Message, repetition); ok {
			return name + rest
		}
	}
	return strings.TrimSuffix(name+": "+u.Message, ": ")
}

// networkTexts describes the networks of a service: "back, alias db, virtual IP 10.0.1.2/24".
func networkTexts(ctx context.Context, control api.ControlClient, svc *api.Service) ([]string, error) {
	attachments := svc.GetSpec().GetTask().GetNetworks()
	if len(attachments) == 0 {
		attachments = svc.GetSpec().GetNetworks() // where old clients put them
	}
	var texts []string
	for _, attachment := range attachments {
		r, err := control.GetNetwork(ctx, &api.GetNetworkRequest{NetworkId: attachment.Target})
		if err != nil && status.Code(err) != codes.NotFound {
			return nil, err
		}
		text := cmp.Or(specName(r.GetNetwork()), attachment.Target)
		for _, alias := range attachment.Aliases {
			text += ", alias " + alias
		}
		for _, ip := range svc.GetEndpoint().GetVirtualIps() {
			if ip.NetworkId == attachment.Target && ip.Addr != "" {
				text += ", virtual IP " + ip.Addr
			}
		}
		texts = append(texts, text)
	}
	return texts, nil
}

func summarizeResources(s *summary, name string, r *api.Resources) {
	if r.GetNanoCpus() != 0 {
		s.linef(name+" CPUs", "%g", float64(r.NanoCpus)/1e9)
	}
	if r.GetMemoryBytes() != 0 {
		s.line(name+" memory", bytesText(r.MemoryBytes))
	}
	for _, g := range r.GetGeneric() {
		s.line(name+" resource", genericText(g))
	}
}

func summarizePlacement(s *summary, p *api.Placement) {
	s.lines("Constraint", p.GetConstraints())
	for _, preference := range p.GetPreferences() {
		s.line("Spread over", preference.GetSpread().GetSpreadDescriptor())
	}
	for _, platform := range p.GetPlatforms() {
		s.line("Platform", platformText(platform))
	}
	if p.GetMaxReplicas() != 0 {
		s.linef("Max per node", "%d", p.MaxReplicas)
	}
}

// updateConfigText formats u: "2 at once, start-first, 5s delay, pause on failure".
func updateConfigText(u *api.UpdateConfig) string {
	if u == nil {
		return ""
	}
	text := "all at once"
	if u.Parallelism != 0 {
		text = fmt.Sprintf("%d at once", u.Parallelism)
	}
	text += ", " + strings.ReplaceAll(strings.ToLower(u.Order.String()), "_", "-")
	if delay := u.Delay.AsDuration(); delay != 0 {
		text += fmt.Sprintf(", %s delay", delay)
	}
	text += fmt.Sprintf(", %s on failure", strings.ToLower(u.FailureAction.String()))
	if u.MaxFailureRatio != 0 {
		text += fmt.Sprintf(" of more than %g%%", 100*u.MaxFailureRatio)
	}
	return text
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

func summarizeRestart(s *summary, r *api.RestartPolicy) {
	if r == nil {
		return
	}
	text := strings.ReplaceAll(strings.ToLower(title(r.Condition)), "on failure", "failure")
	if r.Delay != nil {
		text += ", after " + r.Delay.AsDuration().String()
	}
	if r.MaxAttempts != 0 {
		text += fmt.Sprintf(", at most %d times", r.MaxAttempts)
	}
	if w := r.Window.AsDuration(); w != 0 {
		text += " within " + w.String()
	}
	s.line("Restart", text)
}

// summarizeWorkload prints the container or process settings of a task.
func summarizeWorkload(s *summary, task *api.TaskSpec) {
	var p skep.ProcessSpec
	if c := task.GetContainer(); c != nil {
		s.lines("Env", c.Env)
		for _, m := range c.Mounts {
			if m.Type != api.Mount_CLUSTER {
				s.line("Mount", mountText(m))
			}
		}
		for _, r := range c.Secrets {
			s.line("Secret", r.SecretName)
		}
		for _, r := range c.Configs {
			s.line("Config", r.ConfigName)
		}
	} else if task.GetGeneric().GetPayload().UnmarshalTo(&p) == nil {
		s.line("Directory", p.Directory)
		s.line("User", p.User)
		s.lines("Env", p.Env)
		for _, r := range p.Secrets {
			s.line("Secret", fileText(r))
		}
		for _, r := range p.Configs {
			s.line("Config", fileText(r))
		}
		s.line("Health", probeText(p.Health))
		s.line("Stop", stopText(&p))
	}
	summarizeVolumes(s, task)
}

// fileText returns the name of a secret or config, and its target if that differs.
func fileText(r *skep.FileReference) string {
	if r.Target == r.Name {
		return r.Name
	}
	return r.Name + " as " + r.Target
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

// mountText formats a mount: "bind /a at /b, read-only".
func mountText(m *api.Mount) string {
	text := strings.TrimSpace(strings.ToLower(m.Type.String())+" "+m.Source) + " at " + m.Target
	if m.Readonly {
		text += ", read-only"
	}
	return text
}
