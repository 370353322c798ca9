# The verbs of ../drivers.ts, with DBD::Pg.
use strict;
use warnings;
use DBI;
use DBD::Pg qw(:async);

$| = 1;
my $db;

sub transaction {
  my ($work) = @_;
  $db->begin_work;
  my $result = eval { $work->() };
  if (my $error = $@) {
    $db->rollback;
    die $error;
  }
  $db->commit;
  return $result;
}

my %verbs = (
  version => sub { $DBD::Pg::VERSION },
  connect => sub {
    undef $db;
    $db = DBI->connect($_[0], '', $ENV{PGPASSWORD}, { RaiseError => 1, PrintError => 0, PrintWarn => 0 });
    'ok';
  },
  close => sub { undef $db; 'ok' },
  value => sub { scalar $db->selectrow_array($_[0]) },
  commit => sub {
    my ($sql, $value, $times) = @_;
    transaction(sub {
      my $statement = $db->prepare($sql);
      $statement->execute($value) for 1 .. $times;
      $statement->finish;
      $statement->{NUM_OF_FIELDS};
    });
  },
  copy => sub {
    my ($table, $path) = @_;
    open my $file, '<', $path or die $!;
    transaction(sub {
      $db->do("COPY $table FROM STDIN");
      $db->pg_putcopydata($_) while <$file>;
      $db->pg_putcopyend;
    });
  },
  cancel => sub {
    $db->do($_[0], { pg_async => PG_ASYNC });
    readline STDIN;
    $db->pg_cancel ? 'cancelled' : 'ran to its end';
  },
);

while (my $line = readline STDIN) {
  chomp $line;
  my ($verb, @arguments) = split /\t/, $line;
  print eval { $verbs{$verb}->(@arguments) } // 'failed: ' . $@ =~ tr/\n/ /r, "\n";
}
