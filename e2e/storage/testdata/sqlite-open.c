// Keeps /db open, and inserts a row whenever /insert appears. Prints SQLite's verdict on each statement.
#include <sqlite3.h>
#include <stdio.h>
#include <unistd.h>

static sqlite3 *db;

static void run(const char *statement)
{
	puts(sqlite3_exec(db, statement, NULL, NULL, NULL) == SQLITE_OK ? "ok" : sqlite3_errmsg(db));
	fflush(stdout);
}

int main(void)
{
	sqlite3_open("/db", &db);
	run("create table if not exists t(x)");
	for (;; usleep(20000))
		if (unlink("/insert") == 0)
			run("insert into t values(1)");
}
