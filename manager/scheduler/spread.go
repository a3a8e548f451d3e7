package scheduler

// spread counts the active tasks of a service by node. One node is stored inline, so that single-node
// services allocate no map.
type spread struct {
	node   *node
	count  int32
	others map[*node]int32
}

// on returns the number of tasks on n.
func (s *spread) on(n *node) int32 {
	switch {
	case s == nil:
		return 0
	case s.node == n:
		return s.count
	}
	return s.others[n]
}

// add changes the count of n by sign.
func (s *spread) add(n *node, sign int32) {
	if s.node == n || s.node == nil && s.others[n] == 0 {
		s.node = n
		if s.count += sign; s.count == 0 {
			s.node = nil
		}
		return
	}
	if s.others == nil {
		s.others = map[*node]int32{}
	}
	if s.others[n] += sign; s.others[n] == 0 {
		delete(s.others, n)
	}
}

func (s *spread) empty() bool { return s.node == nil && len(s.others) == 0 }

// each calls yield with every node that has tasks.
func (s *spread) each(yield func(n *node, tasks int32)) {
	if s == nil {
		return
	}
	if s.node != nil {
		yield(s.node, s.count)
	}
	for n, tasks := range s.others {
		yield(n, tasks)
	}
}

// unused returns a predicate that reports whether a node is optimal for spread: the service has no
// task on it or, with spread preferences, on any node with the same value of the first label.
func (s *spread) unused(o order) func(*node) bool {
	switch {
	case len(o.levels) > 0:
		first, taken := o.levels[0], map[string]bool{}
		s.each(func(n *node, _ int32) {
			if n.object != nil {
				taken[first.Value(n.object)] = true
			}
		})
		return func(n *node) bool { return !taken[first.Value(n.object)] }
	case o.binpack:
		return func(*node) bool { return true }
	}
	return func(n *node) bool { return s.on(n) == 0 }
}
