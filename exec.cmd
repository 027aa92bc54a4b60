@rem The npm scripts `start` and `chat` begin with `exec`, so that signals to npm reach the server.
@rem cmd.exe has no such command, and runs this file instead.
@%*
