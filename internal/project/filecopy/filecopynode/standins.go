package filecopynode

import "github.com/moby/moby/api/types/container"

// holdStandIns creates empty files for the secrets and configs of an ended task, because the engine needs the source of every
// mount. The files stay until every copy has called releaseStandIns, which it must do after an error too.
func (c *Copier) holdStandIns(taskID string, mounts []container.MountPoint) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.holders == nil {
		c.holders = map[string]int{}
	}
	c.holders[taskID]++
	for _, m := range mounts {
		if err := c.Secrets.StandIn(taskID, m.Source); err != nil {
			return err
		}
	}
	return nil
}

func (c *Copier) releaseStandIns(taskID string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holders[taskID]--
	if c.holders[taskID] == 0 {
		delete(c.holders, taskID)
		_ = c.Secrets.Remove(taskID) // only empty files would remain
	}
}
