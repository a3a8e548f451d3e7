package plan

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/network/ipvs"
	"skep/internal/stack/apply"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

const suppliedDNSRRNote = "no node has IPVS, so new services get endpoint_mode: dnsrr and host ports; " +
	"as under Compose, a service's name leads straight to its containers, and a port is open only on the machine that runs it"

// noteSuppliedDNSRR adds a note if the deploy creates a service for which Skep has chosen endpoint_mode: dnsrr, because no
// node has IPVS.
func noteSuppliedDNSRR(r *apply.Request, p *Prediction) {
	isNewlySupplied := func(spec *api.ServiceSpec) bool {
		_, deployed := p.Before.Services.Named(spec.GetAnnotations().GetName())
		return !deployed && state.SuppliedDNSRR(spec)
	}
	if !r.Options.Rollback && slices.ContainsFunc(r.Specs(), isNewlySupplied) {
		remark.AddToStack(p.Plan, remark.Remark{Code: remark.EndpointMode, Severity: remark.Note, Text: suppliedDNSRRNote})
	}
}

// warnOfMissingIPVS warns of the stack's tasks that will not reach virtual IPs because their node lacks IPVS, with one
// warning for each node. Every deploy repeats the warning, because the project does not work.
func warnOfMissingIPVS(caller *rights.Caller, r *apply.Request, p *Prediction) {
	if p.After == nil {
		return
	}
	inStack := func(svc *api.Service) bool {
		return svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel] == r.Options.Name
	}
	scope := ipvs.Scope{Clients: inStack}
	if caller.Restricted() { // it must not learn the names in other stacks
		scope.Servers = inStack
	}
	for _, cutoff := range ipvs.Cutoffs(p.After, scope) {
		concerns := func(c *skep.StackChange) bool {
			isNamed := slices.Contains(cutoff.Affected, c.Name) || slices.Contains(cutoff.Unreachable, c.Name)
			return c.Kind == store.KindService.String() && isNamed
		}
		if i := slices.IndexFunc(p.Plan.Changes, concerns); i >= 0 {
			remark.Add(p.Plan.Changes[i], remark.Remark{Code: remark.EndpointMode, Text: cutoff.What(), Next: cutoff.Remedy()})
		}
	}
}
