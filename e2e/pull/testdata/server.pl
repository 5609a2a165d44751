# A web server with four workers, each with a connection to the database that it never opens again. A request adds a row.
use strict;
use IO::Socket::INET;
use IPC::Open2;

$| = 1;
my $listener = IO::Socket::INET->new(LocalPort => 80, Listen => 64, ReuseAddr => 1) or die "listen: $!";
for (1 .. 4) {
	next if fork;
	open2(my $answers, my $queries, 'psql', '-qAt', '-v', 'ON_ERROR_STOP=1');
	while (my $client = $listener->accept) {
		my ($path) = <$client> =~ m{^GET (/\w*)} or next;
		while (<$client>) { last if $_ eq "\r\n" }
		print $queries "insert into hits (path) values ('$path') returning id;\n";
		my $id = <$answers> // die 'the database is gone';
		print "hit $id";
		print $client "HTTP/1.0 200 OK\r\nContent-Length: ", length $id, "\r\n\r\n$id";
	}
	die "accept: $!";
}
wait;
die 'a worker has ended';
