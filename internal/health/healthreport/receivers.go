package healthreport

import "skep/internal/health/problem"

// checkReceivers reports the receivers of notifications whose latest delivery failed.
func (h *check) checkReceivers() {
	for _, r := range h.Receivers {
		if r.Error != "" {
			h.report(finding{
				kind: problem.ReceiverFailing, about: ofName(r.Name),
				what: "notifications do not reach " + r.Name, why: r.Error, next: r.Next,
			})
		}
	}
}
