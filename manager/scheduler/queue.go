package scheduler

// queue is a FIFO set of IDs that supports removal at any position. Most removals are at the head, so
// the index is built lazily. The zero value is empty.
type queue struct {
	ids  []string // valid from head; "" marks a removed ID
	head int
	n    int
	at   map[string]int // index into ids; nil until needed
}

func (q *queue) len() int { return q.n }

// push appends an ID, which must not be in the queue.
func (q *queue) push(id string) {
	if q.at != nil {
		q.at[id] = len(q.ids)
	}
	q.ids = append(q.ids, id)
	q.n++
}

// remove deletes an ID, if present.
func (q *queue) remove(id string) {
	if q.first() == id && id != "" {
		q.ids[q.head] = ""
		q.head++
		if q.at != nil {
			delete(q.at, id)
		}
	} else if !q.removeLater(id) {
		return
	}
	q.n--
	if len(q.ids) > 32 && q.n < len(q.ids)/4 {
		q.compact()
	}
}

func (q *queue) removeLater(id string) bool {
	if q.at == nil {
		q.at = make(map[string]int, q.n)
		for i, id := range q.ids {
			if id != "" {
				q.at[id] = i
			}
		}
	}
	i, ok := q.at[id]
	if ok {
		q.ids[i] = ""
		delete(q.at, id)
	}
	return ok
}

// first returns the oldest ID, or "" if the queue is empty.
func (q *queue) first() string {
	for q.head < len(q.ids) {
		if id := q.ids[q.head]; id != "" {
			return id
		}
		q.head++
	}
	return ""
}

// all returns up to limit IDs, oldest first.
func (q *queue) all(limit int) []string {
	ids := make([]string, 0, min(q.n, limit))
	for _, id := range q.ids[q.head:] {
		if len(ids) == cap(ids) {
			break
		}
		if id != "" {
			ids = append(ids, id)
		}
	}
	return ids
}

func (q *queue) compact() {
	kept := q.ids[:0]
	for _, id := range q.ids[q.head:] {
		if id != "" {
			if q.at != nil {
				q.at[id] = len(kept)
			}
			kept = append(kept, id)
		}
	}
	clear(q.ids[len(kept):])
	q.ids, q.head = kept, 0
}
