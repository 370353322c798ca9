// Runs each line of its input as a query through pgJDBC, and prints the first value. Ends at the first error.
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.sql.DriverManager;
import java.util.Properties;

class JdbcClient {
  public static void main(String[] arguments) throws Exception {
    var login = new Properties();
    login.setProperty("password", System.getenv("PGPASSWORD"));
    var connection = DriverManager.getConnection(arguments[0], login);
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      var rows = connection.createStatement().executeQuery(line);
      rows.next();
      System.out.println(rows.getString(1));
    }
  }
}
