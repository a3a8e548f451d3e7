package assignments

import "time"

const (
	// periodPerNode bounds the heartbeats of a swarm to 200 per second.
	periodPerNode = 5 * time.Millisecond

	// ReconnectTime is how long a healthy agent may need to find a manager again: its longest retry
	// delay of 8 seconds, a failed attempt of 5, and some slack. Docker's agents have the same limits.
	ReconnectTime = 15 * time.Second

	// A mass silence involves at least massSilenceNodes machines and massSilencePercent of those
	// that are not down.
	massSilenceNodes, massSilencePercent = 3, 55

	// ReleaseInterval is the time between two batches of nodes being marked down after a mass silence.
	ReleaseInterval = 30 * time.Second
)

// MinPeriod returns the shortest heartbeat period for a swarm of the given size.
func MinPeriod(nodes int) time.Duration { return time.Duration(nodes) * periodPerNode }

// MassSilence reports whether so many machines are silent that the managers or the network are the
// likelier cause. Replacing their tasks at once would then only overload the remaining machines.
func MassSilence(silent, machines int) bool {
	return silent >= massSilenceNodes && 100*silent >= massSilencePercent*machines
}

// ReleaseBatch returns how many silent machines are marked down per ReleaseInterval.
func ReleaseBatch(machines int) int { return max(1, machines/100) }
