%% The app (README.md) for Yaws, as an "appmod".
-module(echo_app).
-export([out/1]).

%% A large body comes in pieces: {partial, Piece} until the last one.
out(Arg) ->
    Before = case yaws_api:arg_state(Arg) of undefined -> []; Pieces -> Pieces end,
    case yaws_api:arg_clidata(Arg) of
        {partial, Piece} -> {get_more, undefined, [Before, Piece]};
        undefined -> answer(Arg, Before);
        Last -> answer(Arg, [Before, Last])
    end.

answer(Arg, Sent) ->
    Request = yaws_api:arg_req(Arg),
    Path = yaws_api:arg_server_path(Arg),
    Key = yaws_api:get_header(yaws_api:arg_headers(Arg), "Ringside-Key", "-"),
    case Path of
        "/status/" ++ Status -> [{status, list_to_integer(Status)}];
        _ ->
            Line = io_lib:format("~s ~s ~s ~s~n", [yaws_api:http_request_method(Request), Path, Key, os:getpid()]),
            [{status, 200}, {content, "text/plain", iolist_to_binary([Line, Sent])}]
    end.
