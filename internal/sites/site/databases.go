package site

var databasePorts = map[uint32]string{
	1433: "SQL Server", 1521: "Oracle", 2379: "etcd", 3306: "MySQL", 5432: "PostgreSQL", 5984: "CouchDB", 6379: "Redis",
	7687: "Neo4j", 8086: "InfluxDB", 9042: "Cassandra", 9200: "Elasticsearch", 11211: "Memcached", 26257: "CockroachDB", 27017: "MongoDB",
}

// DatabaseOn names the database that usually listens on a TCP port, or returns "".
func DatabaseOn(port uint32) string { return databasePorts[port] }
