import jakarta.servlet.http.*;
import java.io.IOException;
import org.apache.catalina.startup.Tomcat;

/** `App HOST PORT`: counts in the HttpSession. The second request changes its id, as a login does. Each answer ends with the next link. */
public class App extends HttpServlet {
  static String host;

  protected void doGet(HttpServletRequest request, HttpServletResponse response) throws IOException {
    HttpSession session = request.getSession();
    int count = session.isNew() ? 1 : (int) session.getAttribute("count") + 1;
    session.setAttribute("count", count);
    if (count == 2) request.changeSessionId();
    response.getWriter().print(host + " " + count + " " + response.encodeURL("/shop/more"));
  }

  public static void main(String[] arguments) throws Exception {
    host = arguments[0];
    Tomcat tomcat = new Tomcat();
    tomcat.setBaseDir("tomcat-" + host);
    tomcat.setPort(Integer.parseInt(arguments[1]));
    tomcat.getConnector().setProperty("address", "127.0.0.1");
    tomcat.getConnector().setProperty("bindOnInit", "false");
    Tomcat.addServlet(tomcat.addContext("/shop", null), "app", new App()).addMapping("/*");
    tomcat.start();
    tomcat.getServer().await();
  }
}
