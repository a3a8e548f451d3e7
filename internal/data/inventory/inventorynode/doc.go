// Package inventorynode answers the leader's request for an inventory. It lists the engine's volumes and containers, adds what
// the node remembers of Compose projects and images, and writes the stamps that the leader asks for.
//
// [Take] writes the stamps to a record beside each claimed volume's data, and lists the volumes. It never touches their
// contents, and writes nothing to a volume without a claim. [UpdateMoveRecords] does the same for the folders of moved
// services, in one file for all. [Fill] adds the other sections, as far as the report has room.
package inventorynode
