import {serve} from "@hono/node-server";
import {Hono} from "hono";
import {csrf} from "hono/csrf";
import {handle} from "./handle.js";

const app = new Hono().use(csrf()).all("*", (context) => handle(context.req.raw));
serve({fetch: app.fetch, hostname: "127.0.0.1", port: Number(process.env.PORT)});
