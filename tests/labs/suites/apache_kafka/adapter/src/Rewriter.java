package kaas.adapter;

import static net.bytebuddy.matcher.ElementMatchers.isBridge;
import static net.bytebuddy.matcher.ElementMatchers.isMethod;
import static net.bytebuddy.matcher.ElementMatchers.isPublic;
import static net.bytebuddy.matcher.ElementMatchers.isStatic;
import static net.bytebuddy.matcher.ElementMatchers.nameMatches;
import static net.bytebuddy.matcher.ElementMatchers.namedOneOf;
import static net.bytebuddy.matcher.ElementMatchers.not;

import java.io.File;
import net.bytebuddy.ByteBuddy;
import net.bytebuddy.asm.Advice;
import net.bytebuddy.description.method.MethodDescription;
import net.bytebuddy.dynamic.ClassFileLocator;
import net.bytebuddy.dynamic.scaffold.MethodGraph;
import net.bytebuddy.dynamic.scaffold.TypeValidation;
import net.bytebuddy.implementation.bytecode.assign.Assigner;
import net.bytebuddy.matcher.ElementMatcher;
import net.bytebuddy.pool.TypePool;

/**
 * Writes copies of the classes that {@link Replacements} names, in which the replaced methods call the adapter first.
 * The copies stand before Kafka's jars on the class path.
 */
public final class Rewriter {
    /** The methods of a broker or controller, except those for its settings and its logger. */
    private static final ElementMatcher<MethodDescription> SERVER_METHODS = isPublic()
        .and(not(isStatic()))
        .and(not(isBridge()))
        .and(not(nameMatches(".*\\$.*|log(ger|gerName|Ident|Context)|msgWithLogIdent|is\\w+Enabled")))
        .and(not(namedOneOf("trace", "debug", "info", "warn", "error", "fatal", "lock", "time", "config", "clusterId",
            "sharedServer", "socketServerFirstBoundPortFuture")));

    /** Takes the folder for the copies. */
    public static void main(String[] args) throws Exception {
        var classes = ClassFileLocator.ForClassLoader.ofSystemLoader();
        var types = TypePool.Default.of(classes);
        var byteBuddy = new ByteBuddy()
            .with(TypeValidation.DISABLED)
            .with(MethodGraph.Compiler.ForDeclaredMethods.INSTANCE);
        for (var replaced : Replacements.BY_CLASS.entrySet()) {
            var names = replaced.getValue().keySet();
            ElementMatcher<? super MethodDescription> methods =
                names.contains(Replacements.ANY_METHOD) ? SERVER_METHODS : namedOneOf(names.toArray(String[]::new));
            byteBuddy.decorate(types.describe(replaced.getKey()).resolve(), classes)
                .visit(Advice.to(CallAdapterFirst.class).on(isMethod().and(methods)))
                .make(types)
                .saveIn(new File(args[0]));
        }
    }

    /** Byte Buddy copies this code to the beginning and the end of each replaced method. */
    static final class CallAdapterFirst {
        @Advice.OnMethodEnter(skipOn = Advice.OnNonDefaultValue.class)
        static Object[] enter(
            @Advice.Origin("#t") String type,
            @Advice.This(optional = true) Object self,
            @Advice.Origin("#m") String method,
            @Advice.AllArguments Object[] args
        ) throws Exception {
            return Replacements.call(type, self, method, args);
        }

        @Advice.OnMethodExit
        static void exit(
            @Advice.Enter Object[] replacedResult,
            @Advice.Return(readOnly = false, typing = Assigner.Typing.DYNAMIC) Object result
        ) {
            if (replacedResult != null) result = replacedResult[0];
        }
    }
}
