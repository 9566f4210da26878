// The app (README.md) on Jetty. Arguments: port, milliseconds after which an idle connection is closed.
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.util.Objects;
import javax.servlet.http.HttpServletRequest;
import javax.servlet.http.HttpServletResponse;
import org.eclipse.jetty.server.Request;
import org.eclipse.jetty.server.Server;
import org.eclipse.jetty.server.ServerConnector;
import org.eclipse.jetty.server.handler.AbstractHandler;

public class JettyApp {
    public static void main(String[] arguments) throws Exception {
        Server server = new Server();
        ServerConnector connector = new ServerConnector(server);
        connector.setHost("127.0.0.1");
        connector.setPort(Integer.parseInt(arguments[0]));
        connector.setIdleTimeout(Long.parseLong(arguments[1]));
        server.addConnector(connector);
        server.setHandler(new AbstractHandler() {
            @Override
            public void handle(String path, Request base, HttpServletRequest request, HttpServletResponse response)
                    throws IOException {
                base.setHandled(true);
                byte[] sent = request.getInputStream().readAllBytes();
                if (path.startsWith("/status/")) {
                    response.setStatus(Integer.parseInt(path.substring("/status/".length())));
                    return;
                }
                ByteArrayOutputStream body = new ByteArrayOutputStream();
                String key = Objects.toString(request.getHeader("Ringside-Key"), "-");
                String line = request.getMethod() + " " + path + " " + key + " " + ProcessHandle.current().pid() + "\n";
                body.write(line.getBytes());
                body.write(sent);
                response.setContentType("text/plain");
                response.setContentLength(body.size());
                response.getOutputStream().write(body.toByteArray());
            }
        });
        server.start();
        server.join();
    }
}
