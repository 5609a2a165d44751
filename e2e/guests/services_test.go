package guests

// service is one of Debian's, run by its stock unit. Node.js and Java have none, and run as transient units.
type service struct {
	name, packages, unit string
	setup                string // in the guest: listen on the network, make an account
	request              string // in the client, with bash: opens at least one new connection to $IP, and fails on any error
}

func get(port string) string {
	return `curl -fsS --fail-early -m 60 -H 'Connection: close' "http://$IP:` + port + `/?[1-20]"`
}

var services = []service{
	{
		// The save takes hours, so every move finds the child with the memory that it shares.
		"redis", "redis-server", "redis-server",
		`printf 'bind 0.0.0.0\nprotected-mode no\nenable-debug-command yes\nrdb-key-save-delay 100000\nsave ""\n' >>/etc/redis/redis.conf
		systemctl start redis-server; redis-cli debug populate 200000 key 1000; redis-cli bgsave`,
		`redis-cli -e -h $IP incr n && redis-cli -h $IP info persistence | grep rdb_bgsave_in_progress:1`,
	},
	{
		"postgresql", "postgresql", "postgresql",
		`cd /etc/postgresql/*/main; echo "listen_addresses = '*'" >>postgresql.conf; echo 'host all all samenet trust' >>pg_hba.conf
		systemctl start postgresql; runuser -u postgres -- pgbench -iq`,
		`pgbench -h $IP -U postgres -nC -t 10 postgres`,
	},
	{
		"mariadb", "mariadb-server", "mariadb",
		`printf '[mysqld]\nbind-address=0.0.0.0\nskip-name-resolve\n' >/etc/mysql/mariadb.conf.d/99-test.cnf; systemctl start mariadb
		mariadb -e 'create database d; create table d.t (n serial); create user u; grant all on d.* to u'`,
		`mariadb -h $IP -u u d -e 'insert into t values (); select count(*) from t'`,
	},
	{"nginx", "nginx", "nginx", "", get("80")},
	{"apache2", "apache2", "apache2", "sed -i s/80/85/ /etc/apache2/ports.conf /etc/apache2/sites-available/000-default.conf", get("85")},
	{
		"haproxy", "haproxy", "haproxy",
		`printf 'listen front\n bind :81\n server back 127.0.0.1:82 check\nfrontend back\n bind 127.0.0.1:82\n http-request return status 200\n' >>/etc/haproxy/haproxy.cfg`,
		get("81"),
	},
	{
		"memcached", "memcached", "memcached", `sed -i '/^-l/d' /etc/memcached.conf`,
		`exec 3<>/dev/tcp/$IP/11211; printf 'set k 0 0 5\r\nvalue\r\nget k\r\nquit\r\n' >&3; grep value <&3`,
	},
	{
		"postfix", "postfix", "postfix", `postconf myhostname=mail.test mydestination=mail.test smtpd_peername_lookup=no`,
		`echo hello | curl -sS -m 60 smtp://$IP/client.test --mail-from a@client.test --mail-rcpt root@mail.test -T -`,
	},
	{
		// Without recursion it asks nobody outside. It needs a zone: BIND answers only three queries a second for its version.
		"bind9", "bind9,bind9-dnsutils", "named",
		`echo 'options { directory "/var/cache/bind"; recursion no; dnssec-validation no; };' >/etc/bind/named.conf.options
		echo 'zone "corpus.test" { type primary; file "/etc/bind/db.corpus"; };' >>/etc/bind/named.conf.local
		printf '@ 60 %s\n' 'SOA @ root 1 1h 1h 1w 60' 'NS @' 'A 192.0.2.1' >/etc/bind/db.corpus`,
		`for how in tcp notcp; do dig +$how +short +tries=1 +time=60 @$IP corpus.test | grep -Fx 192.0.2.1; done`,
	},
	{
		"openssh", "openssh-server", "ssh", `useradd -m -p '' user; echo PermitEmptyPasswords yes >/etc/ssh/sshd_config.d/test.conf`,
		`ssh -n -oBatchMode=yes -oStrictHostKeyChecking=no user@$IP id`,
	},
	{"nodejs", "nodejs", "node", `systemd-run -u node node -e 'require("http").createServer((q, r) => r.end("ok")).listen(83)'`, get("83")},
	{
		"jvm", "default-jdk-headless", "java",
		`echo 'class S { public static void main(String[] a) throws Exception {
			var s = com.sun.net.httpserver.HttpServer.create(new java.net.InetSocketAddress(84), 128);
			s.createContext("/", x -> { x.sendResponseHeaders(200, -1); x.close(); }); s.start(); } }' >/S.java
		systemd-run -u java java -Xmx128m /S.java`,
		get("84"),
	},
}
