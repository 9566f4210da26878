<?php
// The app (README.md) for PHP.
$path = rawurldecode(parse_url($_SERVER['REQUEST_URI'], PHP_URL_PATH));
$key = $_SERVER['HTTP_RINGSIDE_KEY'] ?? '-';
$sent = file_get_contents('php://input');
if (str_starts_with($path, '/status/')) {
    http_response_code((int) substr($path, strlen('/status/')));
    return;
}
$body = $_SERVER['REQUEST_METHOD'] . " $path $key " . getmypid() . "\n" . $sent;
header('Content-Type: text/plain');
header('Content-Length: ' . strlen($body));
echo $body;
