# Prints a map, an object and an HTTP request, each with a secret, as Perl does. A blank line ends each text.
use Data::Dumper;
use HTTP::Tiny;

$Data::Dumper::Sortkeys = 1;
print Dumper({card => "SECRET1's SECRET2", total => "kept"}), "\n";
print Dumper({card => bless({number => "SECRET1"}, "SECRET2"), total => "kept"}), "\n";
$Data::Dumper::Indent = 0;
print Dumper(bless({card => ["SECRET1", "SECRET2"], total => "kept"}, "Payment")), "\n\n";
print Dumper(HTTP::Tiny->new(default_headers => {Authorization => "Bearer SECRET1", Via => "kept"})->default_headers), "\n\n";
