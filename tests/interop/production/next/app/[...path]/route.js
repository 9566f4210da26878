import {handle} from "../../handle.js";

export const GET = handle;
export const POST = handle;
