<?php
if (($_SERVER["HTTPS"] ?? "") !== "on") {
  header("Location: https://{$_SERVER["HTTP_HOST"]}{$_SERVER["REQUEST_URI"]}", true, 301);
  exit;
}
$event = $_SERVER["HTTP_RINGSIDE_SOCKET_EVENT"] ?? null;
if ($_SERVER["REQUEST_METHOD"] === "GET" && !$event) exit;

$body = file_get_contents("php://input");
header("Ringside-State: " . ($_SERVER["HTTP_RINGSIDE_STATE"] ?? "") . ($event ?? $_SERVER["REQUEST_URI"]) . ":" . bin2hex($body) . ";");
header("Content-Type: " . ($_SERVER["CONTENT_TYPE"] ?: "text/plain"));
if ($event === "message") echo $body;
