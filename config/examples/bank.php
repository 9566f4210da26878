<?php
// The bank of bank.py, which shows its requests. It needs neither a library nor an HTTP client.
//
//     ringside run --app-id bank --state -- php -S 127.0.0.1:{port} bank.php

// ringside stores the effect and the new balance in one transaction, or neither.
function accept(array $effect): void {
  http_response_code(202);
  header("Ringside-Effects: " . json_encode([$effect], JSON_THROW_ON_ERROR));
}

$method = $_SERVER["REQUEST_METHOD"];
$path = explode("?", $_SERVER["REQUEST_URI"])[0];
$order = str_starts_with($path, "/orders/") ? rawurldecode(substr($path, strlen("/orders/"))) : "";
$balance = (int)($_SERVER["HTTP_RINGSIDE_STATE"] ?? 0);
$body = file_get_contents("php://input");
$amount = (int)$body;
$to = $_GET["to"] ?? "";

if ($method === "GET") {
  echo "$balance\n";
} elseif ($method === "DELETE" && $order !== "") {
  accept(["cancel" => $order, "if_exists" => true]);
} elseif (!preg_match('/^\d{1,12}$/', $body) || ($path !== "/deposit" && $to === "")) {
  http_response_code(400);
} elseif ($path === "/deposit") {
  header("Ringside-State: " . ($balance + $amount));
} elseif ($path === "/transfer" && $amount > $balance) {
  http_response_code(402); // a standing order that gets this status is dead, and waits for an operator
} elseif ($path === "/transfer") {
  header("Ringside-State: " . ($balance - $amount));
  accept(["send" => $to, "path" => "/deposit", "json" => $amount]);
} elseif ($order !== "") { // the account sends itself a transfer again and again
  accept(["send" => rawurldecode($_SERVER["HTTP_RINGSIDE_KEY"]), "path" => "/transfer?to=" . rawurlencode($to), "json" => $amount,
          "name" => $order, "every" => $_GET["every"] ?? "30d"]);
} else {
  http_response_code(404);
}
