// Package group keeps a consumer group membership and commits offsets. It never reads records.
//
// # Membership
//
// Run's goroutine discovers the matching topics, joins with the eager sticky assignor, and rejoins
// when topics or partitions are added. In each generation it calls the handler in this order:
//
//	Quiesce  before offsets are fetched: stop sending and committing under the old generation
//	Assign   with the assigned partitions, their committed offsets and a new Session
//	Release  at the end: finish the records in flight and commit
//
// sarama's consumer group runs the protocol. With its usual client, one missing topic or leader
// fails the join. So it is given our saramaClient instead, which differs as follows:
//
//   - A missing topic has no partitions, which is not an error.
//   - The assignor hides the assigned partitions from sarama, which therefore fetches nothing.
//   - Coordinator lookups are retried, so a lost connection does not end the session.
//
// Members may have different topics and ACLs. Each announces its topics' partition counts, so that the leader can
// assign topics that it may not describe (partitions.go). With Options.DivideTopics, members with the same topics get
// equal parts of each (divide.go).
//
// A member without a configured instance id can choose one itself (identity.go). It is then a static member,
// but still leaves the group when it stops.
//
// Members can publish key-value pairs to the group (announce.go) and detect other scheduler groups (schedulers.go).
//
// # Failover
//
// With Options.Variant, the members read each other's commits as signs of life (signer.go, peers.go). A member delays Release
// while a peer is silent, and with Options.FastFailover it evicts that peer (failover.go), or warns that it cannot (failover_warnings.go).
//
// # Commits
//
// The committer has its own goroutine and connection, so a join cannot delay it. Session.Commit
// never blocks. Each request first checks the topic ids, because commits identify topics by name.
// A commit with an unknown outcome is retried, and then checked with OffsetFetch, before any other commit is sent.
// After a fenced commit the member joins again, even if its heartbeats succeed (fenced.go).
//
// With Options.ExactlyOnce, the handler gets a transactional session and no plain commit is sent
// (transactions.go).
package group
