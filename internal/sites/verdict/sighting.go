package verdict

import (
	"skep/api"
	"skep/api/skep"
)

// Sighting is one check of a site at the end of a deploy.
type Sighting struct {
	Finding
	// Site is the result to store if this check is the last. It is nil if the site was removed or is not to be checked.
	Site *skep.CheckedSite
	// Name is the subject of a message. Cause and Advice are set if the row fails.
	Name, Cause, Advice string
	// TaskSilent and ProxySilent are set for a way that cannot be asked at present.
	TaskSilent, ProxySilent bool
	// TaskErrs is set if the task itself has answered well before, and now answers 500.
	TaskErrs bool
	// RouteStale is set while an unusually slow proxy has yet to notice a change.
	RouteStale bool
	// Restoring is set while a restore interrupts the site's service, or one that it depends on.
	Restoring bool
	// CertificateOrdered is set while the proxy lacks a certificate that it orders for the site.
	CertificateOrdered bool
	// HasWorked is set if the site has worked at any time.
	HasWorked bool
	// SharedNetwork is set if the site's service uses the network of another, or another uses its network.
	SharedNetwork bool
	// Task got the request, and has done Work so far. Both may be nil.
	Task *api.Task
	Work *skep.TaskWork
}
