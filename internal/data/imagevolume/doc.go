// Package imagevolume names the volumes that a project's services get in place of anonymous ones, and keeps them through
// the rollback of a service. Such a mount is known by its name alone:
//
//	shop_db.1.var.lib.mysql                          the data of the first replica
//	shop_db.1.var.lib.mysql..20261231235959          the same after "up -V"; the names below can get this ending too
//	shop_agent.var.lib.agent..node                   the data of a global service on one node
//	shop_web.1.app.node_modules..build-0123456789ab  filled by the project's build, whose files there have this digest
//	shop_sync.state..job                             the files of a job
//	shop_web.1.tmp..tmp                              a temporary path
//
// The last three are disposable: by their names, they count as no data for the update order, placement and backups.
// Those of a build or a job are also provisional: package claims takes them for data once they have been written to.
package imagevolume
