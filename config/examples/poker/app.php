<?php
// The planning poker of app.py. It needs neither a library nor a server for WebSockets.
//
//     ringside run -c app.yaml --app-id poker --state -- php -S 127.0.0.1:{port} app.php
//
// Open http://localhost:8080/rooms/tea in two tabs. Lines with the mark R exist only for ringside.

const CARDS = ["1", "2", "3", "5", "8", "13"];
const SEATS = 16, NAME_BYTES = 24; // so a room fits into the 4 KiB of Ringside-State

// The cards stay hidden until all have voted.
function view(array $players): array {
  $is_shown = !in_array(null, array_column($players, "vote"), true);
  return array_map(fn($player) => [...$player, "vote" => $is_shown ? $player["vote"] : (bool)$player["vote"]], array_values($players));
}

function refuse(int $status, string $reason): never {
  http_response_code($status);
  exit($reason);
}

if (!preg_match('#^/rooms/[^/?]+/ws(\?|$)#', $_SERVER["REQUEST_URI"])) {
  readfile(__DIR__ . "/page.html");
  exit;
}

$event = $_SERVER["HTTP_RINGSIDE_SOCKET_EVENT"] ?? ""; // R
$socket = $_SERVER["HTTP_RINGSIDE_SOCKET"] ?? ""; // R
$players = json_decode($_SERVER["HTTP_RINGSIDE_STATE"] ?? "{}", true); // R
$text = file_get_contents("php://input");

if ($event === "open") {
  $name = $_GET["name"] ?? ""; // a real app checks the login here
  if (count($players) >= SEATS || !is_string($name) || !preg_match('/^\P{Cc}+$/uD', $name) || strlen($name) > NAME_BYTES) {
    refuse(403, "no seat");
  }
  $players[$socket] = ["name" => $name, "vote" => null];
} elseif ($event === "message" && $text === "again") {
  $players = array_map(fn($player) => [...$player, "vote" => null], $players);
} elseif ($event === "message" && in_array($text, CARDS, true)) {
  $players[$socket]["vote"] = $text;
} elseif ($event === "close") { // it also comes if the player's host has died
  unset($players[$socket]);
} elseif ($event === "resume") { // R
  // A crash may have lost a view, so all get it again.
} else {
  refuse(400, "no such card");
}

header("Ringside-State: " . ($players ? json_encode($players) : "")); // R
header("Ringside-Effects: " . json_encode([["broadcast" => true, "json" => view($players)]])); // R
