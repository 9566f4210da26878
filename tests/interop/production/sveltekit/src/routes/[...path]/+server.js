import {handle} from "../../../handle.js";

export const GET = ({request}) => handle(request);
export const POST = GET;
