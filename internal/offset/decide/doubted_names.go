package decide

// maxDoubtedNames bounds the memory of doubtedNames to about 10 MB.
const maxDoubtedNames = 1 << 18

// doubtedNames remembers the delay-names of the copies that were accepted although their originals are unknown. Two such copies can
// have one name, if the older record was replaced while it was copied. Their order in the log does not say which record is newer,
// but their first offsets do. The zero value is empty.
type doubtedNames struct {
	firsts map[uint64]int64 // by the hash of a name, the offset at which its newest record was first written
}

func scopeHash(name Name) uint64 { return name.Hashes()[1] }

func (d *doubtedNames) full() bool { return len(d.firsts) >= maxDoubtedNames }

func (d *doubtedNames) add(name Name, first int64) {
	if d.firsts == nil {
		d.firsts = map[uint64]int64{}
	}
	if _, known := d.first(name); known || !d.full() {
		d.firsts[scopeHash(name)] = first
	}
}

func (d *doubtedNames) first(name Name) (first int64, known bool) {
	if len(d.firsts) == 0 {
		return 0, false
	}
	first, known = d.firsts[scopeHash(name)]
	return first, known
}

// remove forgets a name that a producer's record has replaced or cancelled.
func (d *doubtedNames) remove(name Name) {
	if len(d.firsts) > 0 && name.Name != nil {
		delete(d.firsts, scopeHash(name))
	}
}
