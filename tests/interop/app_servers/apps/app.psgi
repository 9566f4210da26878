# The app (README.md) for PSGI servers.
use strict;
use warnings;

sub {
    my $env = shift;
    my ($sent, $left) = ('', $env->{CONTENT_LENGTH} || 0);
    while ($left > 0) {
        my $read = $env->{'psgi.input'}->read($sent, $left, length $sent);
        last unless $read;
        $left -= $read;
    }
    return [$1, [], []] if $env->{PATH_INFO} =~ m{^/status/(\d+)};
    my $key = $env->{HTTP_RINGSIDE_KEY} // '-';
    my $body = "$env->{REQUEST_METHOD} $env->{PATH_INFO} $key $$\n$sent";
    return [200, ['Content-Type' => 'text/plain', 'Content-Length' => length $body], [$body]];
}
