// Package pagecache keeps the index pages of a whole server within one memory budget.
//
// The owner of a page has a [Slot] for it, and loads the page again when the slot is empty. Eviction only empties the
// slot, so it takes no lock of the owner, and a page stays valid for as long as someone refers to it. The policy is
// second chance: a page that was used since its last turn goes to the back of the queue.
package pagecache
