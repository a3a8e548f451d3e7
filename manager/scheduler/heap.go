package scheduler

// put inserts or updates an entry in the heap of branch k. *at tracks its 1-based position.
func (r *ranking) put(v *view, k int32, at *int32, e entry) {
	branch := &r.branches[k]
	if *at == 0 {
		branch.entries = append(branch.entries, e)
		*at = int32(len(branch.entries))
	} else {
		branch.entries[*at-1] = e
	}
	r.down(v, branch, r.up(v, branch, int(*at)-1))
}

// remove deletes an entry from the heap of branch k, if present.
func (r *ranking) remove(v *view, k int32, at *int32) {
	i := int(*at) - 1
	if i < 0 {
		return
	}
	branch := &r.branches[k]
	last := len(branch.entries) - 1
	r.swap(branch, i, last)
	branch.entries = branch.entries[:last]
	*at = 0
	if i < last {
		r.down(v, branch, r.up(v, branch, i))
	}
}

func (r *ranking) swap(k *branch, i, j int) {
	k.entries[i], k.entries[j] = k.entries[j], k.entries[i]
	*r.at(&k.entries[i]), *r.at(&k.entries[j]) = int32(i)+1, int32(j)+1
}

// at returns the field that tracks the heap position of e.
func (r *ranking) at(e *entry) *int32 {
	if e.branch > 0 {
		return &r.branches[e.branch].at
	}
	return &r.positions[e.index].at
}

func (r *ranking) up(v *view, k *branch, i int) int {
	for i > 0 {
		parent := (i - 1) / arity
		if v.compare(&k.entries[i], &k.entries[parent]) >= 0 {
			break
		}
		r.swap(k, i, parent)
		i = parent
	}
	return i
}

func (r *ranking) down(v *view, k *branch, i int) {
	for {
		best := i
		for child := arity*i + 1; child <= arity*i+arity && child < len(k.entries); child++ {
			if v.compare(&k.entries[child], &k.entries[best]) < 0 {
				best = child
			}
		}
		if best == i {
			return
		}
		r.swap(k, i, best)
		i = best
	}
}

// scan returns the best node accepted by ok among the first limit nodes. r must have no spread levels.
func (r *ranking) scan(v *view, limit int, ok func(*node) bool) *node {
	entries := r.branches[0].entries
	if len(entries) == 0 {
		return nil
	}
	var buf [arity * scanLimit]int
	frontier := append(buf[:0], 0) // entries whose parents were visited
	for range limit {
		if len(frontier) == 0 {
			return nil
		}
		best := 0
		for i := range frontier {
			if v.compare(&entries[frontier[i]], &entries[frontier[best]]) < 0 {
				best = i
			}
		}
		i := frontier[best]
		if n := v.nodes[entries[i].index]; ok(n) {
			return n
		}
		frontier[best] = frontier[len(frontier)-1]
		frontier = frontier[:len(frontier)-1]
		for child := arity*i + 1; child <= arity*i+arity && child < len(entries); child++ {
			frontier = append(frontier, child)
		}
	}
	return nil
}
