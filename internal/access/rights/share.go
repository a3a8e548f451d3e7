package rights

// Account returns the key under which the sessions and requests of c on one node are counted. It is empty
// for Skep itself and for an admin on a socket, who may use all that a node allows.
func (c *Caller) Account() string {
	switch {
	case c == nil:
		return ""
	case c.UserID == "" && c.Restricted():
		return c.Name
	}
	return c.UserID
}

// Share returns how much of a node's limit one account may use.
func Share(limit int) int { return limit / 2 }

// Dashboard returns the caller for which the dashboard reads logs, so that its viewers have one account.
func Dashboard() *Caller {
	c := Admin("dashboard")
	c.UserID = c.Name
	return c
}
