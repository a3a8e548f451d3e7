package mounts

// The limits of a folder that is sent as configs.
const (
	MaxSentFiles = 100
	MaxSentBytes = 4 << 20
)

// Local is what this machine has at a path.
type Local struct {
	Missing, IsFile, HasFiles bool
	// Unsendable is set if the path can become neither configs nor a volume. It matters only if [Path.MaySend].
	Unsendable bool
	// GivesUpVolume is set if the user accepts the loss of the path's volume.
	GivesUpVolume bool
	// SmallFile is that of a [Use], to decide for that mount alone.
	SmallFile bool
}

// Outcome is what a path becomes.
type Outcome int

// The outcomes. The last four are errors.
const (
	Config Outcome = iota
	LocalFolder
	KeptFolder
	KeptVolume
	NewVolume
	SentFiles
	FileForVolume
	AmbiguousFolder
	MissingFiles
	Unsendable
)

// facts is the input of a rule.
type facts struct {
	*Path
	Local
}

// rules decides what a path becomes: the first row that matches. What the swarm has comes first, so that neither the
// content of a folder nor the machine that deploys it can separate a service from its data.
var rules = []struct {
	name    string
	matches func(facts) bool
	outcome Outcome
}{
	{"Volume given up", func(f facts) bool { return f.GivesUpVolume && f.HasFiles && !f.Remote }, LocalFolder},
	{"File for a volume", func(f facts) bool { return f.Volume != "" && f.IsFile }, FileForVolume},
	{"Existing volume", func(f facts) bool { return f.Volume != "" && !f.IsSent() }, KeptVolume},
	{"Ambiguous folder", func(f facts) bool { return f.staysOnNode() && f.Ambiguous }, AmbiguousFolder},
	{"Existing folder", facts.staysOnNode, KeptFolder},
	{"Missing files", func(f facts) bool { return f.Missing && (f.IsSent() || f.Config) }, MissingFiles},
	{"Small file", func(f facts) bool { return f.SmallFile }, Config},
	{"On the manager", func(f facts) bool { return !f.MaySend() }, LocalFolder},
	{"No longer sendable", func(f facts) bool { return f.Unsendable && !f.mustSend() }, LocalFolder},
	{"Not sendable", func(f facts) bool { return f.Unsendable }, Unsendable},
	{"Files", func(f facts) bool { return f.HasFiles || f.IsSent() }, SentFiles},
}

// Decide returns what a path becomes, once [Record.Locate] has set its place.
func Decide(p *Path, local Local) Outcome {
	for _, r := range rules {
		if r.matches(facts{p, local}) {
			return r.outcome
		}
	}
	return NewVolume
}

// IsSent reports whether the files of p are sent, whichever machine deploys it.
func (p *Path) IsSent() bool { return p.Requested || p.Sent || p.Volume == p.CoveredVolume }

// MaySend reports whether [Decide] needs to know if p can be sent.
func (p *Path) MaySend() bool { return p.Remote || p.IsSent() }

func (f facts) mustSend() bool { return f.Remote || f.Requested || f.Volume != "" }

// staysOnNode reports whether a node has the path, and this machine cannot replace it.
func (f facts) staysOnNode() bool {
	if !f.Remote || f.Folder.Path == "" || f.IsSent() {
		return false
	}
	return f.Writable() || !f.Config
}
