package describe

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/docker/go-units"

	"skep/api"
	"skep/api/skep"
	"skep/model"
)

// Field is one setting of a service. A setting with several values is repeated.
type Field struct{ Name, Value string }

type fields []Field

func (f *fields) add(name, value string) {
	if value != "" {
		*f = append(*f, Field{name, value})
	}
}

// Files lists the mounts, secrets, configs and cluster volumes of a task. It leaves out contents and
// driver options, which can be confidential.
func Files(task *api.TaskSpec) []Field {
	var f fields
	for _, m := range task.GetContainer().GetMounts() {
		if m.Type != api.Mount_CLUSTER {
			f.add("Mount", mountText(m))
		}
	}
	for _, r := range task.GetContainer().GetSecrets() {
		f.add("Secret", r.SecretName)
	}
	for _, r := range task.GetContainer().GetConfigs() {
		f.add("Config", r.ConfigName)
	}
	process, _ := model.Process(task)
	for _, r := range process.GetSecrets() {
		f.add("Secret", fileText(r))
	}
	for _, r := range process.GetConfigs() {
		f.add("Config", fileText(r))
	}
	for _, m := range model.VolumeMounts(task) {
		text := m.Source
		if m.Target != m.Source {
			text += " as " + m.Target
		}
		if m.ReadOnly {
			text += ", read-only"
		}
		f.add("Volume", text)
	}
	return f
}

// Policies lists the placement, resources, restart policy and update policies that spec sets.
func Policies(spec *api.ServiceSpec) []Field {
	var f fields
	task := spec.GetTask()
	f.addPlacement(task.GetPlacement())
	f.addResources("Reserved", task.GetResources().GetReservations())
	f.addResources("Limit", task.GetResources().GetLimits())
	f.add("Restart", restartText(task.GetRestart()))
	f.add("Updates", updateConfigText(spec.GetUpdate()))
	f.add("Rollbacks", updateConfigText(spec.GetRollback()))
	return f
}

func (f *fields) addPlacement(p *api.Placement) {
	for _, constraint := range p.GetConstraints() {
		f.add("Constraint", constraint)
	}
	for _, preference := range p.GetPreferences() {
		f.add("Spread over", preference.GetSpread().GetSpreadDescriptor())
	}
	for _, platform := range p.GetPlatforms() {
		f.add("Platform", Platform(platform))
	}
	if p.GetMaxReplicas() != 0 {
		f.add("Max per node", strconv.FormatUint(p.MaxReplicas, 10))
	}
}

func (f *fields) addResources(name string, r *api.Resources) {
	if r.GetNanoCpus() != 0 {
		f.add(name+" CPUs", fmt.Sprintf("%g", float64(r.NanoCpus)/1e9))
	}
	if r.GetMemoryBytes() != 0 {
		f.add(name+" memory", units.BytesSize(float64(r.MemoryBytes)))
	}
	for _, g := range r.GetGeneric() {
		f.add(name+" resource", GenericResource(g))
	}
}

// NetworksOf returns the network attachments of a service.
func NetworksOf(svc *api.Service) []*api.NetworkAttachmentConfig {
	if attachments := svc.GetSpec().GetTask().GetNetworks(); len(attachments) > 0 {
		return attachments
	}
	return svc.GetSpec().GetNetworks() // where old clients put them
}

// Network formats an attachment of svc to n, which may be nil: "back, alias db, virtual IP 10.0.1.2/24".
func Network(svc *api.Service, attachment *api.NetworkAttachmentConfig, n *api.Network) string {
	parts := []string{cmp.Or(n.GetSpec().GetAnnotations().GetName(), attachment.Target)}
	for _, alias := range attachment.Aliases {
		parts = append(parts, "alias "+alias)
	}
	for _, ip := range svc.GetEndpoint().GetVirtualIps() {
		if ip.NetworkId == attachment.Target && ip.Addr != "" {
			parts = append(parts, "virtual IP "+ip.Addr)
		}
	}
	return strings.Join(parts, ", ")
}

// GenericResource formats g: "gpu=2".
func GenericResource(g *api.GenericResource) string {
	if d := g.GetDiscreteResourceSpec(); d != nil {
		return fmt.Sprintf("%s=%d", d.Kind, d.Value)
	}
	return g.GetNamedResourceSpec().GetKind() + "=" + g.GetNamedResourceSpec().GetValue()
}

// Platform formats p: "linux/arm64".
func Platform(p *api.Platform) string { return strings.TrimSuffix(p.Os+"/"+p.Architecture, "/") }

// restartText formats r: "failure, after 5s, at most 3 times".
func restartText(r *api.RestartPolicy) string {
	if r == nil {
		return ""
	}
	text := strings.TrimPrefix(strings.ToLower(r.Condition.String()), "on_")
	if r.Condition == api.RestartPolicy_NONE {
		return text
	}
	if r.Delay != nil {
		text += ", after " + r.Delay.AsDuration().String()
	}
	if r.MaxAttempts != 0 {
		text += fmt.Sprintf(", at most %d times", r.MaxAttempts)
	}
	if w := r.Window.AsDuration(); w != 0 {
		text += " within " + w.String()
	}
	return text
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

// fileText returns the name of a secret or config, and its target if that differs.
func fileText(r *skep.FileReference) string {
	if r.Target == r.Name {
		return r.Name
	}
	return r.Name + " as " + r.Target
}

// mountText formats a mount: "bind /a at /b, read-only".
func mountText(m *api.Mount) string {
	text := strings.TrimSpace(strings.ToLower(m.Type.String())+" "+m.Source) + " at " + m.Target
	if m.Readonly {
		text += ", read-only"
	}
	return text
}
